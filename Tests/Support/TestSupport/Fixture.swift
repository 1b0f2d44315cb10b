/// The absolute path of a file or folder in `Tests/Fixtures`.
///
/// The samples are part of the repository, so a test that cannot read one fails and is never skipped.
/// Copy a sample before opening it for writing.
package func fixture(_ path: String) -> String { inRepository("Tests/Fixtures/" + path) }

/// The absolute path of a key, certificate or token in `Tests/Certificates`.
package func certificateFile(_ name: String) -> String {
    inRepository("Tests/Certificates/" + name)
}

/// The absolute path of a file or folder of the repository.
package func inRepository(_ path: String) -> String { repositoryRoot + "/" + path }

package let repositoryRoot: String = #filePath.split(
    separator: "/", omittingEmptySubsequences: false
)
.dropLast(4).joined(separator: "/")

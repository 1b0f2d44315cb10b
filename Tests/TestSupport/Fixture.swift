/// The absolute path of a file or folder in `Tests/Fixtures`.
///
/// The samples are part of the repository, so a test that cannot read one fails and is never skipped.
/// Copy a sample before opening it for writing.
package func fixture(_ path: String) -> String {
    let tests = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast(2)
    return (tests + ["Fixtures", path[...]]).joined(separator: "/")
}

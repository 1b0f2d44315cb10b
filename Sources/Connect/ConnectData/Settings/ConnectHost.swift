package import ApusEvents
internal import ApusPrimitives

/// What the process that runs connectors gives them, and what it keeps from them.
package struct ConnectHost: Sendable {
    /// Limits for configurations that come from others than the process's owner.
    package struct Confinement: Sendable {
        /// For the files of connectors, schemas and certificates.
        package var fileDirectories: [String] = []
        /// For `${file:…}` and `${directory:…}`.
        package var secretDirectories: [String] = []
        /// For `${env:…}`.
        package var variables: [String] = []
        /// Whether connectors may use the process's own logins all the same.
        package var lendsCredentials = false

        package init() {}
    }

    package static let defaultCatalog = "_apus-connect"

    package var runtime: EventRuntime
    /// The process's environment. Its names are ASCII.
    package var variables: [String: String]
    /// nil if the configurations are the owner's, who may use whatever the process may.
    package var confinement: Confinement?
    /// The worker's converters and their settings, for connectors that name none.
    package var defaults = ConnectSettings()
    /// What the names of the connectors' own topics, and of the sources' groups, begin with.
    package var catalog = defaultCatalog
    /// Further topics that no connector may read or write.
    package var isReserved: @Sendable (String) -> Bool = { _ in false }

    package init(runtime: EventRuntime = .system, variables: [String: String] = [:]) {
        self.runtime = runtime
        self.variables = variables
    }

    /// The catalog of the workers that have this `group.id`. The id alone could be how the user's topics begin.
    package static func catalog(ofGroup group: String?) -> String {
        group.map { "\(defaultCatalog)_\($0)" } ?? defaultCatalog
    }

    /// Whether connectors may use `PG*` and `AWS_*` variables, password files, certificates and the machine's role.
    package var lendsCredentials: Bool { confinement?.lendsCredentials ?? true }

    package func isOwnTopic(_ topic: String) -> Bool {
        isReserved(topic)
            || [catalog + "-", Self.defaultCatalog].contains(where: topic.hasPrefix)
                && ["-catalog", "-status", "-secrets", "-position"].contains(where: topic.hasSuffix)
    }

    /// The path by which a connector opens a file, which need not exist. A task asks again each time that it opens it.
    package func allowedPath(_ path: String) throws(ConnectError) -> String {
        try Self.resolve(path, within: confinement?.fileDirectories, "connect.file.dirs")
    }

    /// Likewise, for a file of secrets.
    package func allowedSecretPath(_ path: String) throws(ConnectError) -> String {
        try Self.resolve(path, within: confinement?.secretDirectories, "connect.secret.dirs")
    }

    private static func resolve(_ path: String, within directories: [String]?, _ setting: String)
        throws(ConnectError) -> String
    {
        guard !path.utf8.contains(0) else {
            throw ConnectError(.settings, "the path has a NUL character")
        }
        guard let directories else { return path }
        let real = RealPath.of(path) ?? realPath(ofMissing: path)
        let roots = directories.compactMap(RealPath.of).map { $0 == "/" ? $0 : $0 + "/" }
        guard let real, roots.contains(where: real.exact.hasPrefix) else {
            throw ConnectError(
                .settings,
                "the file must lie in a directory that exists, within the gateway's \(setting)")
        }
        return real
    }

    /// nil also for a link that leads nowhere, because creating the file would follow it.
    private static func realPath(ofMissing path: String) -> String? {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")),
            let parent = RealPath.of(String(path[...slash])),
            case let name = String(decoding: path.utf8[slash...].dropFirst(), as: UTF8.self),
            !["", ".", ".."].contains(name), let names = try? PosixFileSystem().list(parent),
            !names.contains(exactly: name)
        else { return nil }
        return (parent == "/" ? "" : parent) + "/" + name
    }
}

internal import ApusPrimitives

/// One of Kafka's built-in config providers, with its allow list. It fetches the value that a
/// reference stands for.
struct ConfigProvider {
    private enum Kind: String, CaseIterable {
        case environment = "EnvVarConfigProvider"
        case file = "FileConfigProvider"
        case directory = "DirectoryConfigProvider"
    }

    /// Why a reference has no value. It never holds what was read.
    struct Failure: Error {
        let reason: String
    }

    private static let package = "org.apache.kafka.common.config.provider."
    private static let sizeLimit = 1 << 20

    private let kind: Kind
    /// The setting that holds the allow list.
    private let allowListKey: String
    /// nil if everything is allowed.
    private let allowList: String?
    /// The settings that it acts on.
    let keys: [String]

    /// nil unless `config.providers.NAME.class` names a built-in provider.
    ///
    /// - Parameter given: the trimmed values of the settings.
    init?(_ name: String, in given: [String: String]) {
        let classKey = "config.providers.\(name).class"
        guard
            let kind = Kind.allCases.first(where: { Self.package + $0.rawValue == given[classKey] })
        else { return nil }
        self.kind = kind
        let key =
            "config.providers.\(name).param."
            + (kind == .environment ? "allowlist.pattern" : "allowed.paths")
        allowListKey = key
        // As in Kafka, an empty pattern allows nothing, and an empty list of paths everything.
        allowList = kind != .environment && given[key] == "" ? nil : given[key]
        keys = [classKey, key]
    }

    static var classNames: String {
        Kind.allCases.map(\.rawValue).joined(separator: ", ") + " of \(package.dropLast())"
    }

    func value(
        path: String, key: String, _ files: any FileSystem, variable: (String) -> String?
    ) throws(Failure) -> String {
        switch kind {
        case .environment:
            guard path.isEmpty else { throw Failure(reason: "this provider takes no path") }
            try checkAllowed(variable: key)
            guard let value = variable(key) else {
                throw Failure(reason: "the variable is not set")
            }
            return value
        case .file:
            let properties = PropertiesFile.parse(try read(path, files), name: path).properties
            guard let found = properties.last(where: { $0.key == key }) else {
                throw Failure(reason: "the file has no such key")
            }
            return found.value
        case .directory:
            guard !path.isEmpty, !key.utf8.contains(UInt8(ascii: "/")) else {
                throw Failure(reason: "a directory and the name of a file in it are expected")
            }
            return try read("\(path)/\(key)", files)
        }
    }

    private func checkAllowed(variable name: String) throws(Failure) {
        guard let allowList else { return }
        guard let pattern = try? Regex(allowList) else {
            throw Failure(reason: "\(allowListKey) is not a valid pattern")
        }
        if (try? pattern.wholeMatch(in: name)) == nil {
            throw Failure(reason: "\(allowListKey) does not allow the variable")
        }
    }

    private func read(_ path: String, _ files: any FileSystem) throws(Failure) -> String {
        let allowed = try allowedPath(path)
        do {
            return try kind == .file
                ? files.readProperties(allowed, limit: Self.sizeLimit)
                : files.readText(allowed, limit: Self.sizeLimit).string
        } catch {
            throw Failure(reason: "\(error)")
        }
    }

    /// Follows links first, so that neither a link nor `..` leads out of the allowed paths.
    private func allowedPath(_ path: String) throws(Failure) -> String {
        guard let allowList else { return path }
        var roots: [[Substring]] = []
        for root in ConfigurationText.list(allowList) where !root.isEmpty {
            guard root.hasPrefix("/"), let real = RealPath.of(root) else {
                throw Failure(
                    reason: "\(allowListKey): \"\(root)\" is not an absolute path that exists")
            }
            roots.append(real.split(separator: "/"))
        }
        guard let real = RealPath.of(path),
            roots.contains(where: { real.split(separator: "/").starts(with: $0) })
        else { throw Failure(reason: "there is no such file within \(allowListKey)") }
        return real
    }
}

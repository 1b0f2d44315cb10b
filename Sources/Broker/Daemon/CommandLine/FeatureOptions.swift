internal import ApusArguments
internal import ApusCoordination
internal import ApusWireProtocol

/// What the command line says of the features with which a new cluster begins, beside `--format`. The options
/// have the names of Kafka's format step.
struct FeatureOptions {
    private static let release = "--release-version"
    private static let feature = "--feature"
    static let names = [release, feature]

    static let help = """
          --release-version V    with --format: start the cluster at this Kafka release, such as
                                 3.9, so that nodes of that release can join
          --feature NAME=LEVEL   with --format: start the cluster with this feature level
        """

    static let unused =
        "\(release) and \(feature) require --format CLUSTER-ID; use 'apus feature upgrade' for "
        + "a running cluster"

    private var version: String?
    private var named: [(name: String, level: Int16)] = []

    /// nil where nothing is said.
    var levels: InitialFeatures? {
        if version == nil, named.isEmpty { return nil }
        var levels = InitialFeatures()
        // It says which others there are.
        if let version { _ = levels.set(release: version) }
        for (name, level) in named { _ = levels.set(name, to: level) }
        return levels
    }

    /// Takes an option with what belongs to it. Returns false where it is none of these.
    mutating func take(
        _ argument: String, _ reader: inout ArgumentReader, _ problems: inout [String]
    ) -> Bool {
        guard Self.names.contains(argument) else { return false }
        let value = reader.value() ?? ""
        let problem = argument == Self.release ? take(release: value) : take(pair: value)
        if let problem { problems.append("\(argument) \(problem)") }
        return true
    }

    private mutating func take(release text: String) -> String? {
        version = text
        var levels = InitialFeatures()
        return levels.set(release: text)
    }

    /// Returns what is wrong with `NAME=LEVEL`.
    private mutating func take(pair text: String) -> String? {
        let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
        if parts.count == 2, parts[0] == MetadataVersion.featureName {
            return take(release: parts[1])
        }
        guard parts.count == 2, let level = Int16(parts[1]) else {
            return "\(text): NAME=LEVEL is expected, such as group.version=1"
        }
        named.append((parts[0], level))
        var levels = InitialFeatures()
        return levels.set(parts[0], to: level)
    }
}

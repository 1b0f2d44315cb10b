internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus feature`: what all nodes of a cluster do, which is raised after an upgrade of its nodes.
enum FeatureCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "feature",
            commands: [
                ("list", FeatureList.self), ("upgrade", FeatureUpgrade.self),
                ("downgrade", FeatureDowngrade.self),
            ])
    }
}

/// `apus feature list`.
struct FeatureList: ClusterCommand {
    static let help = """
        usage: apus feature list

        Shows the level of each feature, and the levels that the broker supports.

          $ apus feature list --json

        """

    static let options: [Option] = []

    init(_ options: Options) throws(UsageError) { try options.expectNoOperands() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let features = try await session.admin.features()
        if session.usesJSON {
            for feature in features { write(feature, session.output) }
            return .success
        }
        var table = Table(["FEATURE", "LEVEL", "NAME", "KNOWN"], rightAligned: [1])
        for feature in features {
            table.add([
                feature.name, "\(feature.level)", feature.levelName.text,
                feature.supported.map { "\($0.lowerBound) to \($0.upperBound)" }.text,
            ])
        }
        table.write(to: session.output)
        return .success
    }

    private func write(_ feature: ClusterFeature, _ output: Output) {
        var object = JSONObject(output)
        object.add("feature", feature.name)
        object.add("level", Int64(feature.level))
        object.add("name", feature.levelName)
        object.add("minimum", feature.supported.map { Int64($0.lowerBound) })
        object.add("maximum", feature.supported.map { Int64($0.upperBound) })
        object.end()
    }
}

/// `apus feature upgrade`.
struct FeatureUpgrade: ClusterCommand {
    static let help = """
        usage: apus feature upgrade NAME=LEVEL... [--dry-run]

        Raises all features that are named, or none. Every node must support the level.
        A level of metadata.version may be a release of Kafka.

          --dry-run               only validates the change

          $ apus feature upgrade metadata.version=4.1

        """

    static let options = [Option("--dry-run")]

    private let change: FeatureLevelChange

    init(_ options: Options) throws(UsageError) {
        change = try FeatureLevelChange(options, .upgrade)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode { try await change.run(session) }
}

/// `apus feature downgrade`.
struct FeatureDowngrade: ClusterCommand {
    static let help = """
        usage: apus feature downgrade NAME=LEVEL... [OPTION]...

        Lowers all features that are named, or none.

          --dry-run               only validates the change
          --unsafe                allows a downgrade that loses metadata, if the
                                  cluster supports it

          $ apus feature downgrade group.version=0 --dry-run

        """

    static let options = [Option("--dry-run"), Option("--unsafe")]

    private let change: FeatureLevelChange

    init(_ options: Options) throws(UsageError) {
        change = try FeatureLevelChange(
            options, options.has("--unsafe") ? .unsafeDowngrade : .downgrade)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode { try await change.run(session) }
}

/// What both do.
private struct FeatureLevelChange {
    private let update: FeatureUpdate

    init(_ options: Options, _ direction: FeatureUpdate.Direction) throws(UsageError) {
        var levels: [(name: String, level: Int16)] = []
        for text in try options.operands("NAME=LEVEL") {
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, let level = ClusterFeature.level(parts[1], of: parts[0]) else {
                throw UsageError(
                    reason:
                        "\(text): NAME=LEVEL expected, such as group.version=1; only for metadata.version may "
                        + "LEVEL be a release")
            }
            levels.append((parts[0], level))
        }
        update = FeatureUpdate(levels, direction, isTrial: options.has("--dry-run"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let known = try await session.admin.features().map(\.name)
        if let unknown = update.levels.map(\.name).first(where: { !known.contains($0) }) {
            let meant = NearestName.find(unknown, among: known).map { "; did you mean \($0)?" }
            throw ClientError.invalid("no feature is called \(unknown)\(meant ?? "")")
        }
        try await session.admin.update(update)
        for (name, level) in update.levels {
            let levelName = ClusterFeature.name(of: level, name)
            if session.usesJSON {
                var object = JSONObject(session.output)
                object.add("feature", name)
                object.add("level", Int64(level))
                object.add("name", levelName)
                object.add("changed", !update.isTrial)
                object.end()
            } else {
                let verb = update.isTrial ? "could be" : "is"
                let suffix = levelName.map { " (\($0))" } ?? ""
                session.output.write("feature \(name) \(verb) at level \(level)\(suffix)\n")
            }
        }
        return .success
    }
}

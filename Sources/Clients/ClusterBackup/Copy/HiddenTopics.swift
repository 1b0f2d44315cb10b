internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives

/// The chosen topics that a backup leaves out because its user may not describe them.
struct HiddenTopics {
    private static let shownNames = 10

    /// Ascending.
    private(set) var names: [String] = []
    /// nil if the backup is known to have every chosen topic.
    private(set) var warning: String?

    init(in cluster: Cluster, besides visible: [String], choice: TopicChoice) async {
        do {
            let admin = Admin(cluster)
            let hidden: [String]
            if let chosen = choice.names {
                hidden = try await admin.hiddenTopics(among: chosen, besides: visible)
            } else {
                hidden = try await admin.hiddenTopics(besides: visible)
            }
            names = hidden.filter {
                choice.contains($0) && !TopicName.isInternal($0) && RestoreMarker($0) == nil
            }
        } catch {
            warning =
                "the backup may lack topics that this user may not describe, because the check "
                + "for them failed: \(error); name each topic with --topic, which needs no check"
        }
        if names.isEmpty { return }
        let shown = names.prefix(Self.shownNames) + (names.count > Self.shownNames ? ["..."] : [])
        warning =
            "the backup lacks \(names.count.counted("topic")) that this user may not describe: "
            + "\(shown.joined(separator: ", ")); allow Describe, DescribeConfigs and Read, or use --exclude-topic"
    }
}

internal import ApusPrimitives
internal import ApusWireProtocol

/// A share group that is stalled, or whose dead-letter topic is unusable.
package struct GroupTrouble: Sendable {
    package let group: String
    /// Empty if the trouble has nothing to do with dead letters.
    package let deadLetterTopic: String
    /// Otherwise no record waits for it yet.
    package let isStalled: Bool
    package let reason: String
    let keepsTooMany: Bool

    static func all(in response: ListGroupsResponse) -> [GroupTrouble] {
        response.troubles.map {
            GroupTrouble(
                group: $0.groupId, deadLetterTopic: $0.deadLetterTopic, isStalled: $0.isStalled,
                reason: $0.reason, keepsTooMany: $0.keepsTooMany)
        }
    }

    /// One for each group, in order, from what several brokers have said. A stall comes before a warning.
    package static func merged(_ troubles: [GroupTrouble]) -> [GroupTrouble] {
        var named: Set<ExactString> = []
        return troubles.sorted { $0.rank < $1.rank }.filter {
            named.insert($0.group.exact).inserted
        }
    }

    private var rank: (ExactString, Int, String) { (group.exact, isStalled ? 0 : 1, reason) }

    /// What is wrong, and the next step.
    package var sentence: String {
        let state = isStalled ? "is stalled" : "may stall at a record that fails"
        let step =
            if keepsTooMany {
                "send them again or discard them with 'apus group resend', or give the group a dead-letter topic"
            } else if deadLetterTopic.isEmpty {
                "check the brokers that lead its topics and __share_group_state"
            } else {
                "fix that topic, or unset the group's errors.deadletterqueue.topic.name"
            }
        return "share group \"\(group)\" \(state): \(reason); \(step)"
    }

    var finding: Finding {
        Finding(
            severity: isStalled ? .problem : .warning, label: isStalled ? "stalled" : "may stall",
            subject: "Group \(group)", sentence: sentence)
    }
}

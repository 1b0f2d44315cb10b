package import ApusMetadata
package import ApusPrimitives

/// What an assignor goes by: who reads what, how many partitions there are, and who has which now.
package struct AssignmentProblem: Sendable {
    package struct Member: Sendable {
        package let id: String
        package var instanceID: String?
        /// The existing topics that it subscribes to, ascending.
        package let topics: [TopicID]
        /// Its last target.
        package var current = AssignedPartitions.none
    }

    /// Ascending by id.
    package let members: [Member]
    /// Has every topic that a member subscribes to.
    package let partitionCounts: [TopicID: Int32]

    /// Whether all members subscribe to the same topics.
    var isHomogeneous: Bool {
        guard let first = members.first else { return true }
        return members.allSatisfy { $0.topics == first.topics }
    }

    /// Every topic that a member subscribes to, ascending.
    package var topics: [TopicID] {
        if isHomogeneous { return members.first?.topics ?? [] }
        var all: Set<TopicID> = []
        for member in members { all.formUnion(member.topics) }
        return all.sorted()
    }

    package func partitionCount(of topic: TopicID) -> Int {
        Int(partitionCounts[topic] ?? 0)
    }
}

extension ServerAssignor {
    /// What each member should have, in the order of the problem's members.
    package func assign(_ problem: AssignmentProblem) -> [AssignedPartitions] {
        guard !problem.members.isEmpty else { return [] }
        switch self {
        case .range: return RangeAssignor.assign(problem)
        case .uniform:
            return problem.isHomogeneous
                ? UniformAssignor.assignEvenly(problem) : UniformAssignor.assignMixed(problem)
        }
    }
}

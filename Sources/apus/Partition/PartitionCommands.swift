internal import ApusAdministration
internal import ApusArguments

/// `apus partition`: where partitions lie, and who leads them.
enum PartitionCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "partition",
            commands: [
                ("reassign", PartitionReassign.self), ("reassignments", Reassignments.self),
                ("elect", PartitionElect.self),
            ])
    }
}

extension Options {
    /// The operands as partitions; none where there are no operands.
    func partitionSelections() throws(UsageError) -> [PartitionSelection] {
        var selections: [PartitionSelection] = []
        for text in operands {
            guard let selection = PartitionSelection(text) else {
                throw UsageError(reason: "\(text): TOPIC or TOPIC:0,2,5-7 expected")
            }
            selections.append(selection)
        }
        return selections
    }
}

internal import ApusKeyPlacement
internal import ApusPrimitives

extension KeyPlacement {
    static let advice = "give --partition, or a partitioner in the file of --command-config"

    /// Refuses a line's own partition if the topic keeps its key in another. While the topic has too few
    /// keys to tell, it refuses one that no client would choose, as in lines from a smaller topic.
    func check(_ key: Bytes, in partition: Int) throws(LineForm.Malformed) {
        if sample.homes[key] == nil, !isConclusive {
            let count = sample.partitionCount
            let hashed = KeyHash.allCases.map { $0.partition(of: key, among: count) }
            if hashed.contains(partition) { return }
            throw LineForm.Malformed(
                reason: "names partition \(partition), where no client puts its key among \(count) "
                    + "partitions (to hash the keys again, leave out \"partition\"; to keep their "
                    + "partitions, put partitioner=murmur2_random into the file of --command-config)"
            )
        }
        let homes = sample.homes[key] ?? choices(for: key)
        if homes.isEmpty || homes.contains(partition) { return }
        throw LineForm.Malformed(
            reason: "names partition \(partition), and the topic keeps its key in "
                + "\(Self.list(homes)) (leave out \"partition\", or give --partition)")
    }
}

package import ApusPrimitives

extension PartitionIndex {
    /// The partition of a group or a transactional id, as every Kafka broker computes it: Java's hash
    /// of the id, without its sign.
    ///
    /// - Parameter count: partitions of the coordinators' topic; at least 1.
    package init(coordinating id: String, of count: Int) {
        var hash: Int32 = 0
        for unit in id.utf16 { hash = hash &* 31 &+ Int32(unit) }
        self.init(hash == .min ? 0 : abs(hash) % Int32(count))
    }
}

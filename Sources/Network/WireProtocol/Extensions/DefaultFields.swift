internal import ApusPrimitives

// What Apus adds to Kafka's metadata records to tell its own defaults from a user's choices.

extension [TaggedField] {
    /// nil if the record has no such field.
    fileprivate subscript(apusFlag number: UInt32) -> Bool? {
        get { self[apus: number].map { $0.count > 0 && $0.load(at: 0, as: Int8.self) != 0 } }
        set {
            self[apus: number] = newValue.map { isSet in
                var writer = ByteWriter(capacity: 1)
                writer.write(Int8(isSet ? 1 : 0))
                return writer.finish()
            }
        }
    }
}

extension PartitionRecord {
    /// Whether the partition gets more replicas as brokers join.
    package var grows: Bool {
        get { unknownTaggedFields[apusFlag: 1] ?? false }
        set { unknownTaggedFields[apusFlag: 1] = newValue ? true : nil }
    }
}

extension PartitionChangeRecord {
    /// nil if that stays as it is.
    package var grows: Bool? {
        get { unknownTaggedFields[apusFlag: 1] }
        set { unknownTaggedFields[apusFlag: 1] = newValue }
    }
}

extension ConfigRecord {
    /// Whether the controller gave the setting for want of a user's. To Kafka it is a setting like any other.
    package var isImplied: Bool {
        get { unknownTaggedFields[apusFlag: 0] ?? false }
        set { unknownTaggedFields[apusFlag: 0] = newValue ? true : nil }
    }
}

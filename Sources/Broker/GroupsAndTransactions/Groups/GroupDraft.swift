package import ApusWireProtocol

/// The stored state of a group, which only its records change.
package protocol GroupImage {
    mutating func replay(_ record: GroupRecord)
}

/// A decision in the making: the group as it will be when the records so far are replayed.
package struct GroupDraft<Image: GroupImage> {
    package private(set) var image: Image
    package private(set) var records: [GroupRecord] = []

    init(_ image: Image) { self.image = image }

    package mutating func write(_ record: GroupRecord) {
        image.replay(record)
        records.append(record)
    }

    package mutating func write(_ records: [GroupRecord]) {
        for record in records { write(record) }
    }

    /// Spares the copy that a change of the image costs where nothing is asked of it any more.
    mutating func writeLast(_ record: GroupRecord) { records.append(record) }
}

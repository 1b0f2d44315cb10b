package import ApusPrimitives

/// What the stages of a join of two tables tell each other about one row of the left table. This layout is stored.
///
/// A probe is the key of the right row that a left row names.
package enum TableJoinMessage {
    /// The left row's present version.
    case row(probe: Bytes, packed: Bytes)
    case deletion
    /// These go to the probe, and have the left row's identity.
    case subscribe(Bytes)
    case unsubscribe(Bytes)
    /// The right row's present version, or nil if there is none. Only a subscriber gets it.
    case partner(probe: Bytes, packed: Bytes?)
    /// No further version of that partner follows.
    case release(probe: Bytes)

    package var stored: Bytes {
        let (tag, first, second): (Int8, Bytes, Bytes?) =
            switch self {
            case .row(let probe, let packed): (0, probe, packed)
            case .deletion: (1, .empty, nil)
            case .subscribe(let identity): (2, identity, nil)
            case .unsubscribe(let identity): (3, identity, nil)
            case .partner(let probe, let packed): (4, probe, packed)
            case .release(let probe): (5, probe, nil)
            }
        var writer = ByteWriter(capacity: first.count + (second?.count ?? 0) + 8)
        writer.write(tag)
        writer.write(bytes: first, compact: true)
        writer.write(bytes: second, compact: true)
        return writer.finish()
    }

    package init(stored: Bytes) throws(DecodeError) {
        var reader = ByteReader(stored)
        try self.init(from: &reader)
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let tag = try reader.readInt8()
        let first = try reader.readNullableBytes(compact: true) ?? .empty
        switch (tag, try reader.readNullableBytes(compact: true)) {
        case (0, let packed?): self = .row(probe: first, packed: packed)
        case (1, nil): self = .deletion
        case (2, nil): self = .subscribe(first)
        case (3, nil): self = .unsubscribe(first)
        case (4, let packed): self = .partner(probe: first, packed: packed)
        case (5, nil): self = .release(probe: first)
        default: throw PackedValues.damage
        }
    }
}

/// What is known of one left row of a join of two tables. Performs no I/O.
///
/// The row's versions come in their order, and so do those of each partner. Between them there is no order, so it keeps
/// each partner until that is released, and shows a pair only when the row and the partner have the same probe.
package struct TableJoinState {
    /// A version of the joined row. A deletion has the last left row, for its key.
    package struct Change: Equatable {
        package let left: Bytes
        package let right: Bytes?
        package let isDeletion: Bool
    }

    /// That of a row which names no partner.
    package static let nullProbe = PackedValues.pack(CollectionOfOne(.null), asKey: true)

    private var isShown = false
    private var left: (probe: Bytes, packed: Bytes)?
    private var partners: [(probe: Bytes, packed: Bytes?)] = []

    /// - Parameter stored: nil for a new row.
    package init(stored: Bytes?) throws(DecodeError) {
        guard let stored else { return }
        var reader = ByteReader(stored)
        isShown = try reader.readBool()
        while reader.remaining > 0 { _ = note(try TableJoinMessage(from: &reader)) }
    }

    /// nil if nothing is left to remember.
    package var stored: Bytes? {
        let facts: [TableJoinMessage] =
            (left.map { [.row(probe: $0.probe, packed: $0.packed)] } ?? [])
            + partners.map { .partner(probe: $0.probe, packed: $0.packed) }
        if facts.isEmpty { return nil }
        var writer = ByteWriter()
        writer.write(isShown)
        for fact in facts { writer.write(raw: fact.stored) }
        return writer.finish()
    }

    /// nil if the result stays as it is.
    package mutating func apply(_ message: TableJoinMessage, isLeftJoin: Bool) -> Change? {
        let last = left?.packed
        guard note(message), let packed = left?.packed ?? last else { return nil }
        if let left {
            let partner = partners.first { $0.probe == left.probe }
            if partner == nil, left.probe != Self.nullProbe { return nil }
            if partner?.packed != nil || isLeftJoin {
                isShown = true
                return Change(left: packed, right: partner?.packed, isDeletion: false)
            }
        }
        return exchange(&isShown, with: false)
            ? Change(left: packed, right: nil, isDeletion: true) : nil
    }

    /// Returns whether it concerns the present pair.
    private mutating func note(_ message: TableJoinMessage) -> Bool {
        switch message {
        case .row(let probe, let packed): left = (probe, packed)
        case .deletion: left = nil
        case .partner(let probe, let packed):
            partners = partners.filter { $0.probe != probe } + [(probe, packed)]
            return probe == left?.probe
        case .release(let probe):
            partners.removeAll { $0.probe == probe }
            return false
        case .subscribe, .unsubscribe: return false
        }
        return true
    }
}

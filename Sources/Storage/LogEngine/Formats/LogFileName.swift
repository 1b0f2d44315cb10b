package import ApusPrimitives

/// The parsed name of a file in a partition's directory.
package enum LogFileName: Equatable {
    package enum Kind: String, CaseIterable {
        case log, index, timeindex, txnindex, snapshot
    }

    /// A file in use: `<20 digits>.<kind>`.
    case live(Offset, Kind)
    /// A file that waits for its removal.
    case deleted
    /// An unfinished result of cleaning. The original segments still exist.
    case cleaned(Offset?)
    /// A finished result of cleaning that has not replaced the original segments yet.
    case swap(Offset, Kind)
    /// An unfinished replacement of a small file.
    case temporary
    /// Any other file, such as `partition.metadata` or a user's `upload.tmp`.
    case other

    package init(_ name: String) {
        // Compares bytes, not characters: a start parses several names for each of thousands of
        // partitions.
        let bytes = name[...].utf8
        let dot = bytes.lastIndex(of: UInt8(ascii: ".")) ?? bytes.endIndex
        func ends(in suffix: String) -> Bool { bytes[dot...].elementsEqual(suffix.utf8) }
        if let (base, kind) = Self.parse(bytes) {
            self = .live(base, kind)
        } else if ends(in: ".deleted"), OwnFileName.isOfLog(name) {
            self = .deleted
        } else if ends(in: ".tmp"), OwnFileName.isOfLog(name) {
            self = .temporary
        } else if ends(in: ".cleaned"), OwnFileName.isOfLog(name) {
            self = .cleaned(Self.parse(bytes[..<dot])?.0)
        } else if ends(in: ".swap"), let (base, kind) = Self.parse(bytes[..<dot]) {
            self = .swap(base, kind)
        } else {
            self = .other
        }
    }

    private static func parse(_ name: Substring.UTF8View) -> (Offset, Kind)? {
        var rest = name
        var value: Int64 = 0
        for _ in 0..<20 {
            guard let digit = rest.popFirst(), digit >= 0x30, digit <= 0x39 else { return nil }
            let units = Int64(digit - 0x30)
            guard value <= (Offset.largestBase.rawValue - units) / 10 else { return nil }
            value = value * 10 + units
        }
        guard rest.popFirst() == UInt8(ascii: "."),
            let kind = Kind.allCases.first(where: { rest.elementsEqual($0.rawValue.utf8) })
        else { return nil }
        return (Offset(value), kind)
    }

    /// The name of the file of a kind that begins at an offset.
    package static func name(_ base: Offset, _ kind: Kind) -> String {
        let digits = String(base.rawValue)
        return String(repeating: "0", count: max(20 - digits.utf8.count, 0)) + digits + "."
            + kind.rawValue
    }
}

package import ApusPrimitives

/// The frame around everything in an archive except batches.
///
/// Layout: "APUS" (4), kind (1), format (1), the payload, CRC-32C (4). The checksum also covers the
/// object's key, so an object under another name counts as damaged.
package enum ArchiveSeal {
    package enum Kind: UInt8, Sendable {
        case identity = 1
        case catalog, manifest, page, index, aborts, producers, storeCatalog, storeLedger
    }

    private static let magic: UInt32 = 0x4150_5553
    private static let format: UInt8 = 1
    private static let headBytes = 6
    /// What a seal adds to its payload.
    package static let overhead = 10

    package static func seal(_ payload: Bytes, as kind: Kind, key: String) -> Bytes {
        var writer = ByteWriter(capacity: payload.count + overhead)
        writer.write(magic)
        writer.write(kind.rawValue)
        writer.write(format)
        writer.write(raw: payload)
        writer.write(0 as UInt32)
        let bytes = writer.finish()
        bytes.overwrite(checksum(of: bytes, key: key), at: bytes.count - 4)
        return bytes
    }

    /// Returns the payload.
    package static func open(_ bytes: Bytes, as kind: Kind, key: String) throws(ArchiveError)
        -> Bytes
    {
        guard bytes.count >= overhead, bytes.load(at: 0, as: UInt32.self) == magic,
            bytes[4] == kind.rawValue
        else { throw .damaged(key: key, reason: "it does not begin as it should") }
        guard bytes.load(at: bytes.count - 4, as: UInt32.self) == checksum(of: bytes, key: key)
        else { throw .damaged(key: key, reason: "its checksum is wrong") }
        guard bytes[5] == format else {
            throw .damaged(key: key, reason: "it has format \(bytes[5]), which needs a newer Apus")
        }
        return bytes.slice(headBytes..<bytes.count - 4)
    }

    /// Opens the seal and reads all of the payload.
    package static func decode<Value>(
        _ bytes: Bytes, as kind: Kind, key: String,
        _ read: (inout ByteReader) throws(DecodeError) -> Value
    ) throws(ArchiveError) -> Value {
        var reader = ByteReader(try open(bytes, as: kind, key: key))
        do throws(DecodeError) {
            let value = try read(&reader)
            try reader.expectEnd()
            return value
        } catch {
            throw .damaged(key: key, reason: error.description)
        }
    }

    private static func checksum(of sealed: Bytes, key: String) -> UInt32 {
        CRC32C.checksum(sealed.slice(0..<sealed.count - 4), continuing: CRC32C.checksum(Bytes(key)))
    }
}

extension ByteReader {
    /// Throws unless what has just been read satisfies a rule of its format.
    package func check(_ isValid: Bool, _ problem: @autoclosure () -> String) throws(DecodeError) {
        if !isValid { throw DecodeError(.invalid(problem()), at: position) }
    }

    /// A count in four bytes, and that many elements.
    package mutating func readList<Element>(
        _ read: (inout ByteReader) throws(DecodeError) -> Element
    ) throws(DecodeError) -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try readCount(compact: false)) { elements.append(try read(&self)) }
        return elements
    }
}

internal import ApusPrimitives

/// A small file that tells the next opening something which the store can do without.
///
/// It is overwritten in place and never synced, so it costs no wait, and no space once it exists. A write
/// that fails is ignored, and a damaged file counts as missing.
///
/// Layout: the payload's CRC-32C (4), its length (4), the payload, and what is left of a longer one.
struct HintFile: Sendable {
    let path: String
    let files: any FileSystem

    func read<Value>(_ decode: (inout ByteReader) throws -> Value) -> Value? {
        guard let bytes = try? files.readAll(path, limit: 256 << 20) else { return nil }
        var reader = ByteReader(bytes)
        guard let checksum = try? reader.readUInt32(),
            let payload = try? reader.readBytes(compact: false),
            CRC32C.checksum(payload) == checksum
        else { return nil }
        reader = ByteReader(payload)
        return try? decode(&reader)
    }

    func write(_ encode: (inout ByteWriter) -> Void) {
        var content = ByteWriter()
        encode(&content)
        let payload = content.finish()
        var frame = ByteWriter()
        frame.write(CRC32C.checksum(payload))
        frame.write(bytes: payload, compact: false)
        let bytes = frame.finish()
        try? files.open(path, .create).write(bytes, at: 0)
    }
}

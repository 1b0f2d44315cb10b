internal import ApusPrimitives
internal import ApusWireProtocol

/// The frame of a `ProduceResponse` without errors, written while the batches are appended. Errors are rare: they
/// are put into `decoded()`.
///
/// Copies share their memory, so only one of them may be written to. The layout is that of `00_Produce.wire`.
/// `FlatProduceTests` holds it against the generated code, in every version.
struct FlatProduceResponse: Sendable {
    private let memory: Bytes
    private let version: Int16
    private var count = 4
    /// Partitions that are written.
    private(set) var partitionCount = 0

    private var isCompact: Bool { version >= 9 }

    /// Has room for all that the request names.
    @inline(__always)
    init(
        to request: borrowing FlatProduceRequest, correlationID: Int32, _ memo: inout ConnectionMemo
    ) {
        // The most that the whole, a topic beside its name, and a partition take in any version.
        let size = 19 + 22 * request.topicCount + request.nameBytes + 36 * request.batchCount
        memory = memo.memory(bytes: size)
        version = request.version
        write(correlationID)
        endStructure()
        write(length: request.topicCount, as: Int32.self)
    }

    mutating func beginTopic(_ name: Bytes, _ id: UUID128, partitions: Int) {
        if version >= 13 {
            write(id.high)
            write(id.low)
        } else {
            write(length: name.count, as: Int16.self)
            for index in 0..<name.count { write(name[index]) }
        }
        write(length: partitions, as: Int32.self)
    }

    mutating func add(
        partition index: Int32, baseOffset: Offset, logAppendTime: Timestamp, logStartOffset: Offset
    ) {
        partitionCount += 1
        write(index)
        write(ErrorCode.noError.rawValue)
        write(baseOffset.rawValue)
        write(logAppendTime.rawValue)
        if version >= 5 { write(logStartOffset.rawValue) }
        if version >= 8 {
            // No errors of records, and no message.
            write(length: 0, as: Int32.self)
            write(length: -1, as: Int16.self)
        }
        endStructure()
    }

    mutating func endTopic() { endStructure() }

    /// The frame with its length.
    ///
    /// - Precondition: all topics are written.
    func frame(throttleTimeMs: Int32) -> Bytes {
        memory.overwrite(throttleTimeMs, at: count)
        if isCompact { memory.overwrite(0 as UInt8, at: count + 4) }
        memory.overwrite(Int32(clamping: frameBytes - 4), at: 0)
        return memory.slice(0..<frameBytes)
    }

    var frameBytes: Int { count + (isCompact ? 5 : 4) }

    /// - Precondition: all topics are written.
    func decoded() -> ProduceResponse {
        var reader = ByteReader(frame(throttleTimeMs: 0).slice((isCompact ? 9 : 8)..<frameBytes))
        do { return try ProduceResponse(from: &reader, version: version) } catch {
            preconditionFailure("a response of ours cannot be read: \(error)")
        }
    }

    @inline(__always) private mutating func write<Integer: FixedWidthInteger>(_ value: Integer) {
        memory.overwrite(value, at: count)
        count &+= MemoryLayout<Integer>.size
    }

    @inline(__always) private mutating func write<Width: FixedWidthInteger>(
        length: Int, as _: Width.Type
    ) {
        guard isCompact else { return write(Width(length)) }
        var rest = length + 1
        while rest >= 0x80 {
            write(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        write(UInt8(truncatingIfNeeded: rest))
    }

    /// No tagged fields.
    @inline(__always) private mutating func endStructure() { if isCompact { write(0 as UInt8) } }
}

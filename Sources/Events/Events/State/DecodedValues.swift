internal import ApusPrimitives

/// Values of a partition's state that change often, kept as the program has them until the round ends.
/// So a window that gets many records is encoded only a few times for each commit.
///
/// It is safe: it takes only types without references, which can be copied as bytes, and a value is read
/// only as the type that its `Encoder` has stored.
final class DecodedValues {
    /// Thrown if a value cannot be stored as it is. The round has to be redone without deferring.
    struct EncodingFailed: Error {}

    /// Encodes the values of one type.
    protocol Encoder: AnyObject {
        /// Returns nil unless the value has at most `limit` bytes, which decode to the same value.
        func encode(slot: Int, of values: DecodedValues, limit: Int) -> Bytes?
    }

    private struct Slot {
        let words: Range<Int>
        let owner: ObjectIdentifier
    }

    @safe @exclusivity(unchecked) private var words: [UInt64] = []
    @safe @exclusivity(unchecked) private var slots: [Slot] = []
    private var encoders: [ObjectIdentifier: any Encoder] = [:]
    /// The words that the present call has changed.
    @safe @exclusivity(unchecked) private var undoLog: [(index: Int, word: UInt64)] = []

    /// Whether values of this type can be kept. An optional one may delete its key by being nil.
    static func canKeep<Value>(_ type: Value.Type) -> Bool {
        _isPOD(type) && MemoryLayout<Value>.alignment <= 8
            && (1...128).contains(MemoryLayout<Value>.size)
            && !(type is any ExpressibleByNilLiteral.Type)
    }

    /// Returns the value's slot.
    ///
    /// - Precondition: `canKeep` is true of its type.
    func add<Value>(_ value: Value, of encoder: any Encoder) -> Int {
        let start = words.count
        words += repeatElement(0, count: (MemoryLayout<Value>.size + 7) / 8)
        slots.append(Slot(words: start..<words.count, owner: ObjectIdentifier(encoder)))
        encoders[ObjectIdentifier(encoder)] = encoder
        set(value, in: slots.count - 1)
        return slots.count - 1
    }

    func owner(of slot: Int) -> ObjectIdentifier { slots[slot].owner }

    @inline(__always) func value<Value>(in slot: Int) -> Value {
        let start = 8 * slots[slot].words.lowerBound
        return unsafe words.withUnsafeBytes {
            unsafe $0.load(fromByteOffset: start, as: Value.self)
        }
    }

    @inline(__always) func set<Value>(_ value: Value, in slot: Int) {
        let range = slots[slot].words
        for index in range { undoLog.append((index, words[index])) }
        unsafe words.withUnsafeMutableBytes { all in
            unsafe withUnsafeBytes(of: value) {
                unsafe UnsafeMutableRawBufferPointer(rebasing: all[(8 * range.lowerBound)...])
                    .copyMemory(from: $0)
            }
        }
    }

    func encode(slot: Int, limit: Int) throws -> Bytes {
        guard let bytes = encoders[owner(of: slot)]?.encode(slot: slot, of: self, limit: limit)
        else { throw EncodingFailed() }
        return bytes
    }

    func endCall() { while !undoLog.isEmpty { undoLog.removeLast() } }
    func undoCall() { while let (index, word) = undoLog.popLast() { words[index] = word } }

    func removeAll() {
        words = []
        slots = []
        undoLog = []
    }
}

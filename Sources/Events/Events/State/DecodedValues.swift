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

    /// The values lie in its first `wordCount` words.
    @safe @exclusivity(unchecked) private var storage = ByteStorage(capacity: 0)
    @safe @exclusivity(unchecked) private var wordCount = 0
    @safe @exclusivity(unchecked) private var slots: [Slot] = []
    private var encoders: [ObjectIdentifier: any Encoder] = [:]
    /// Its first `undoCount` elements are the words that the present call has changed.
    @safe @exclusivity(unchecked) private var undoLog: [(index: Int, word: UInt64)] = []
    @safe @exclusivity(unchecked) private var undoCount = 0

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
        let start = wordCount
        wordCount += (MemoryLayout<Value>.size + 7) / 8
        if 8 * wordCount > storage.capacity {
            let larger = ByteStorage(capacity: 16 * wordCount)
            unsafe larger.unsafeMutable.initializeMemory(as: UInt8.self, repeating: 0)
            unsafe storage.bytes(0..<8 * start).withUnsafeBytes {
                unsafe larger.unsafeMutable.overwrite(with: $0, at: 0)
            }
            storage = larger
        }
        slots.append(Slot(words: start..<wordCount, owner: ObjectIdentifier(encoder)))
        encoders[ObjectIdentifier(encoder)] = encoder
        set(value, in: slots.count - 1)
        return slots.count - 1
    }

    func owner(of slot: Int) -> ObjectIdentifier { slots[slot].owner }

    @inline(__always) func value<Value>(in slot: Int) -> Value {
        unsafe address(ofWord: slots[slot].words.lowerBound).load(as: Value.self)
    }

    @inline(__always) func set<Value>(_ value: Value, in slot: Int) {
        unsafe prepareChange(of: slot).initializeMemory(as: Value.self, to: value)
    }

    /// Saves the slot's words, and returns their address.
    private func prepareChange(of slot: Int) -> UnsafeMutableRawPointer {
        let range = slots[slot].words
        for index in range {
            let saved = (index, unsafe address(ofWord: index).loadUnaligned(as: UInt64.self))
            if undoCount == undoLog.count {
                undoLog.append(saved)
            } else {
                undoLog[undoCount] = saved
            }
            undoCount += 1
        }
        return unsafe address(ofWord: range.lowerBound)
    }

    @inline(__always) private func address(ofWord index: Int) -> UnsafeMutableRawPointer {
        precondition(index < wordCount, "a slot outside the values")
        return unsafe storage.unsafeMutable.baseAddress.unsafelyUnwrapped + 8 * index
    }

    func encode(slot: Int, limit: Int) throws -> Bytes {
        guard let bytes = encoders[owner(of: slot)]?.encode(slot: slot, of: self, limit: limit)
        else { throw EncodingFailed() }
        return bytes
    }

    func endCall() { undoCount = 0 }

    func undoCall() {
        for (index, word) in undoLog[..<undoCount].reversed() {
            unsafe address(ofWord: index).storeBytes(of: word, as: UInt64.self)
        }
        undoCount = 0
    }

    func removeAll() {
        storage = ByteStorage(capacity: 0)
        wordCount = 0
        undoCount = 0
        slots = []
        undoLog = []
    }
}

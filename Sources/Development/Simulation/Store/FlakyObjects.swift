internal import ApusArchive
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// An object store in a directory on a disk of its own, for a caller that blocks: each call completes before it
/// returns. It may fail, be carried out and fail, be carried out later, or read a wrong bit.
///
/// `@unchecked Sendable`: one thread uses it.
final class FlakyObjects: ObjectStore, @unchecked Sendable {
    /// One call in so many has a fault; nil for none.
    var faultsIn: Int?
    /// Runs before each call except a read, which it might wait for. Its own calls have no faults.
    var whenCalled: (() -> Void)?
    var readKeys: Set<String> = []
    private(set) var rewrittenKeys: [String] = []

    private let disk: SimulatedDisk
    private let directory: DirectoryObjectStore
    private var random: SeededRandom
    private var isInterrupted = false
    private var written: Set<String> = []
    private var late: [() -> Void] = []
    private static let root = "/bucket"

    init(seed: UInt64, clock: SimulatedClock) {
        disk = SimulatedDisk(DiskState(tracksDurability: false), clock: clock)
        let world = SimulatedWorld(disk: disk, clock: clock, seed: ~seed).world
        directory = DirectoryObjectStore(Self.root, world: world, pageEntries: 9)
        random = SeededRandom(seed: ~seed)
    }

    var location: String { directory.location }
    var keys: [String] { disk.state.paths.map { String($0.dropFirst(Self.root.count + 1)) } }

    func landLateCalls() { for call in exchange(&late, with: []) { call() } }

    func lose(_ key: String) throws { try disk.remove(Self.root + "/" + key) }

    /// Flips one bit.
    func damage(_ key: String) throws {
        let file = try disk.open(Self.root + "/" + key, .readWrite)
        let position = random.below(try file.size())
        try file.write(Bytes([file.read(count: 1, at: position)[0] ^ 1]), at: position)
    }

    /// The partition and the offsets of a piece; nil for any other object.
    func records(in key: String) throws -> (partition: String, offsets: Range<Int64>)? {
        guard let object = ArchiveKeys(folder: "store").object(ofKey: key),
            object.name.kind == .piece
        else { return nil }
        var rest = try disk.readAll(Self.root + "/" + key, limit: .max)
        var headers: [RecordBatchHeader] = []
        // The index follows the batches. After the head of its seal, it begins with the topic.
        while !rest.array.starts(with: "APUS".utf8) {
            headers.append(try RecordBatchHeader(reading: rest))
            rest = rest.slice(headers[headers.count - 1].sizeInBytes..<rest.count)
        }
        var reader = ByteReader(rest.slice(6..<rest.count))
        return (
            "\(try reader.readString(compact: false))-\(object.partition)",
            headers[0].baseOffset.rawValue..<headers[headers.count - 1].nextOffset.rawValue
        )
    }

    func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        // The identity is always the same bytes.
        if !written.insert(key).inserted, !key.hasSuffix("identity") { rewrittenKeys.append(key) }
        call(then) { [directory] in directory.put(key, data, then: $0) }
    }

    func delete(_ key: String, then: @escaping Completion<Void>) {
        call(then) { [directory] in directory.delete(key, then: $0) }
    }

    func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        readKeys.insert(key)
        let isFlipped = hasFault()
        call(then, mayInterrupt: false) { [directory] done in
            directory.get(key, range: range) { result in
                done(
                    result.map {
                        ObjectData($0.array.enumerated().map { isFlipped && $0 == 7 ? ~$1 : $1 })
                    })
            }
        }
    }

    func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        call(then) { [directory] in
            directory.list(prefix: prefix, isShallow: isShallow, after: token, then: $0)
        }
    }

    private func hasFault() -> Bool { faultsIn.map { random.chance($0) } ?? false }

    private func call<Value>(
        _ then: @escaping Completion<Value>, mayInterrupt: Bool = true,
        _ apply: @escaping (@escaping Completion<Value>) -> Void
    ) {
        if let whenCalled, mayInterrupt, !isInterrupted {
            let faults = faultsIn.take()
            isInterrupted = true
            whenCalled()
            (isInterrupted, faultsIn) = (false, faults)
        }
        if faultsIn != nil, random.chance(20) { landLateCalls() }
        guard hasFault() else { return apply(then) }
        switch random.below(3) {
        case 0: apply { _ in }
        case 1: late.append { apply { _ in } }
        default: break
        }
        then(.failure(ObjectStoreError(.unavailable, "\(location) has not responded")))
    }
}

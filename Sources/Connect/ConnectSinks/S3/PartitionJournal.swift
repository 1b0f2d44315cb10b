internal import ApusConnectData
internal import ApusJSONText
internal import ApusObjectStorage
internal import ApusPrimitives

/// One owner's hold on a partition's folder of entries in the bucket. The README says why its rules are enough.
///
/// An entry's key is `TERM-OWNER-NUMBER`, and only that owner writes it. Number 0 is an empty claim. The greatest key
/// that is not a claim has the partition's state.
///
/// Bound: each listing deletes the entries before that one.
struct PartitionJournal: Sendable {
    struct State: Sendable, Equatable {
        var topicID: String
        /// All records before this offset are in the bucket.
        var next: Int64
        /// The cuts from there on, whose objects may be there wholly, in part or not at all.
        var planned: [Cut.Plan] = []
    }

    private static let width = 12

    private let bucket: Bucket
    private let folder: String
    /// What this owner's keys begin with.
    private let owner: String
    private var number = 0

    /// Takes the partition from its former owners, and returns what they have left.
    static func claim(_ folder: String, in bucket: Bucket, chance: UInt64) async throws
        -> (journal: PartitionJournal, state: State?)
    {
        let last = try await entries(in: folder, bucket).last
        let term = last.flatMap { Int($0.utf8.dropFirst(folder.utf8.count).prefix(width)) } ?? 0
        let journal = PartitionJournal(
            bucket: bucket, folder: folder,
            owner: "\(folder)\((term + 1).padded(to: width))-\(chance.padded(to: 20))-")
        try await bucket.put(journal.key, ObjectData([]))
        let older = try await journal.olderEntries()
        let newest = older.last { !$0.hasSuffix("-" + 0.padded(to: width)) }
        var state: State?
        if let newest {
            guard let bytes = try await bucket.get(newest, limit: 1 << 20) else {
                throw journal.overtaken
            }
            state = State(bytes)
            if state == nil {
                throw ConnectError(
                    .failure,
                    "\(newest) is damaged; delete its folder to go on at the sink's committed offset, "
                        + "which may repeat the last records")
            }
        }
        for key in older where key != newest { try await journal.delete(key) }
        return (journal, state)
    }

    /// Once it returns, every later owner finds this state or one that follows from it.
    mutating func propose(_ state: State) async throws {
        number += 1
        try await bucket.put(key, state.data)
        for key in try await olderEntries() { try await delete(key) }
    }

    /// Says that all cuts of the last proposal are in the bucket. That stays true whoever owns the partition.
    func complete(_ state: State) async throws { try await bucket.put(key, state.data) }

    private var key: String { owner + number.padded(to: Self.width) }

    private var overtaken: ConnectError {
        ConnectError(.outage, "another instance has written to \(folder) meanwhile")
    }

    private func delete(_ entry: String) async throws {
        do { try await bucket.delete(entry) } catch let error as ConnectError
            where error.kind == .failure
        {
            throw ConnectError(
                .failure,
                "\(error); unlike Confluent's sink, this one needs s3:DeleteObject for its journal in \(folder)"
            )
        }
    }

    /// Throws unless this owner's entry is the last.
    private func olderEntries() async throws -> [String] {
        let keys = try await Self.entries(in: folder, bucket)
        guard keys.last?.exact == key.exact else { throw overtaken }
        return keys.dropLast()
    }

    private static func entries(in folder: String, _ bucket: Bucket) async throws -> [String] {
        try await bucket.keys(in: folder).filter { key in
            let parts = key.utf8.dropFirst(folder.utf8.count).split(
                separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
            return parts.map(\.count) == [width, 20, width]
                && parts.joined().allSatisfy { $0 &- 0x30 < 10 }
        }
    }
}

extension Int {
    fileprivate init?(_ digits: some Collection<UInt8>) {
        self.init(String(decoding: digits, as: UTF8.self), radix: 10)
    }
}

extension PartitionJournal.State {
    fileprivate init?(_ bytes: Bytes) {
        guard let json = try? JSONValue(bytes), let topicID = json["topicId"]?.text,
            let next = json["next"]?.int64, next >= 0, let cuts = json["planned"]?.elements
        else { return nil }
        self.init(topicID: topicID, next: next)
        for cut in cuts {
            guard let end = cut["end"]?.int64, end >= planned.last?.end ?? next,
                let clock = cut["clock"]?.int64, clock.magnitude < 1 << 50,
                let checksum = cut["checksum"]?.int64.flatMap(UInt32.init(exactly:))
            else { return nil }
            planned.append(Cut.Plan(end: end, clock: clock, checksum: checksum))
        }
    }

    fileprivate var data: ObjectData {
        let cuts = planned.map { cut -> JSONValue in
            [
                "end": .integer(cut.end), "clock": .integer(cut.clock),
                "checksum": .integer(cut.checksum),
            ]
        }
        let json: JSONValue = [
            "topicId": .string(topicID), "next": .integer(next), "planned": .array(cuts),
        ]
        return ObjectData(bytes: json.bytes())
    }
}

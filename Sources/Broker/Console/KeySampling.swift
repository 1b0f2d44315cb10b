internal import ApusHTTP
internal import ApusKeyPlacement
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Reads a topic's newest keys with the caller's rights, one leader after another.
struct KeySampling: Sendable {
    typealias Done = @Sendable (KeySample) throws -> Void

    /// Of one fetch.
    private static let fetchBytes = 8 << 20

    private let topic: String
    private let call: ConsoleCall
    private var sample: KeySample
    /// The partitions that are still to be read, by leader.
    private var shares: [Int32: [Int32]]
    private var bytesLeft = KeySample.byteLimit

    /// - Parameter leaders: by partition.
    init(_ topic: String, leaders: [Int32: Int32], _ call: ConsoleCall) {
        self.topic = topic
        self.call = call
        sample = KeySample(partitionCount: leaders.count, isWhole: true)
        shares = Dictionary(grouping: leaders.keys.sorted()) { leaders[$0] ?? -1 }
    }

    func run(then done: @escaping Done) throws {
        guard let (id, partitions) = shares.first else { return try done(sample) }
        if id < 0 { try requireSuccess(ErrorCode.leaderNotAvailable.rawValue) }
        let leader = BrokerID(id)
        offsets(of: partitions, at: -2, leader) { starts in
            offsets(of: partitions, at: -1, leader) { ends in
                var next = self
                next.shares[id] = nil
                var wanted: [Int32: Range<Int64>] = [:]
                for (partition, end) in ends {
                    guard let start = starts[partition], start < end else { continue }
                    let first = max(start, end - KeySample.share(among: sample.partitionCount))
                    if first > start { next.sample.isWhole = false }
                    wanted[partition] = first..<end
                }
                try next.read(wanted, from: leader, then: done)
            }
        }
    }

    private func offsets(
        of partitions: [Int32], at timestamp: Int64, _ leader: BrokerID,
        then step: @escaping @Sendable ([Int32: Int64]) throws -> Void
    ) {
        var request = ListOffsetsRequest()
        request.replicaId = -1
        request.topics = [.init()]
        request.topics[0].name = topic
        request.topics[0].partitions = partitions.map {
            var part = ListOffsetsRequest.ListOffsetsPartition()
            (part.partitionIndex, part.timestamp) = ($0, timestamp)
            return part
        }
        call.ask(request, version: 6, of: leader) { response in
            let parts = response.topics.flatMap(\.partitions)
            for part in parts { try requireSuccess(part.errorCode) }
            try step(Dictionary(parts.map { ($0.partitionIndex, max($0.offset, 0)) }) { $1 })
        }
    }

    /// Fetches until it has these offsets, or has used up its bytes. An open transaction hides none.
    private func read(
        _ wanted: [Int32: Range<Int64>], from leader: BrokerID, then done: @escaping Done
    ) throws {
        if wanted.isEmpty || bytesLeft <= 0 {
            var next = self
            if !wanted.isEmpty { next.sample.isWhole = false }
            return try next.run(then: done)
        }
        var request = FetchRequest()
        (request.minBytes, request.maxWaitMs) = (1, Scan.waitMilliseconds)
        request.maxBytes = Int32(Self.fetchBytes)
        request.topics = [.init()]
        request.topics[0].topic = topic
        request.topics[0].partitions = wanted.map { partition, offsets in
            var part = FetchRequest.FetchPartition()
            (part.partition, part.fetchOffset) = (partition, offsets.lowerBound)
            part.partitionMaxBytes = Int32(max(Self.fetchBytes / wanted.count, 64 << 10))
            return part
        }
        call.ask(request, version: 12, of: leader) { response in
            try requireSuccess(response.errorCode)
            var (next, rest) = (self, wanted)
            for data in response.responses.flatMap(\.partitions) {
                try requireSuccess(data.errorCode)
                guard let offsets = wanted[data.partitionIndex],
                    case .bytes(let bytes)? = data.records
                else { continue }
                let position = try next.add(bytes, offsets, of: Int(data.partitionIndex))
                rest[data.partitionIndex] =
                    position < offsets.upperBound ? position..<offsets.upperBound : nil
            }
            guard rest != wanted else {
                throw HTTPRefusal(
                    .unavailable, "The topic's keys did not arrive. Try again, or give a partition."
                )
            }
            try next.read(rest, from: leader, then: done)
        }
    }

    /// Returns the offset after the last batch that it has read.
    private mutating func add(_ bytes: Bytes, _ offsets: Range<Int64>, of partition: Int) throws
        -> Int64
    {
        var (batches, position) = (RecordBatches(bytes), offsets.lowerBound)
        while bytesLeft > 0, position < offsets.upperBound, let batch = try batches.next() {
            position = max(position, batch.header.nextOffset.rawValue)
            if batch.header.attributes.isControl { continue }
            try batch.validate(from: .log)
            var records = try batch.records(decompressionLimit: Scan.batchBytes)
            bytesLeft -= records.bytesLeft
            while let place = try records.nextPlace() {
                guard offsets.contains(place.offset.rawValue) else { continue }
                sample.add(records.bytes(at: place.key), in: partition)
            }
        }
        return position
    }
}

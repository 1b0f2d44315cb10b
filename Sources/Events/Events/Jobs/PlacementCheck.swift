internal import ApusPrimitives
internal import ApusRecordFormat

/// What one partition has seen of where an input's keys are.
struct PlacementSample {
    /// What a key has been that the partition has got.
    struct Flags: OptionSet {
        let rawValue: UInt8

        static let notMurmur2 = Flags(rawValue: 1)
        static let notCRC32 = Flags(rawValue: 2)
        /// Not where a re-key step would put it.
        static let notAsRekeyed = Flags(rawValue: 4)
        /// Not encoded as this program encodes it.
        static let foreign = Flags(rawValue: 8)
    }

    /// By chance, so many keys fit a partitioner less than once in a million times.
    static let limit = 20

    var flags: Flags = []
    /// Hashes of its first different keys.
    var keys: [UInt32] = []
    /// Hashes of the first different keys that were looked for here and cannot be here.
    var strays: [UInt32] = []
    /// How often a key was looked for that can be here, up to a limit.
    var reached: UInt8 = 0
    var isChanged = false

    init(stored: Bytes?) throws {
        guard var reader = stored.map({ ByteReader($0) }) else { return }
        flags = Flags(rawValue: try reader.readInteger(UInt8.self))
        reached = try reader.readInteger(UInt8.self)
        keys = try (0..<reader.readInteger(UInt8.self)).map { _ in try reader.readUInt32() }
        while reader.remaining > 0 { strays.append(try reader.readUInt32()) }
    }

    var stored: Bytes {
        var writer = ByteWriter()
        for byte in [flags.rawValue, reached, UInt8(clamping: keys.count)] { writer.write(byte) }
        for hash in keys + strays { writer.write(hash) }
        return writer.finish()
    }
}

/// Notices when the inputs of a stage are placed by different partitioners, so that equal keys never meet.
///
/// An input *follows* a partitioner if enough of its keys fit that one, and none does not. A key that is
/// looked for in a table or a join *strays* if that input's partitioner would put it elsewhere. Programs
/// do put single records elsewhere, for example to move time on, so a few strays only give a warning.
/// So do the strays of an input that follows no partitioner, which may have each record in all partitions.
final class PlacementCheck {
    private enum Partitioner: String {
        case murmur2
        case crc32 = "CRC-32"

        var exception: PlacementSample.Flags { self == .murmur2 ? .notMurmur2 : .notCRC32 }
    }

    /// The samples of all partitions of one input together.
    private struct Summary {
        var flags: PlacementSample.Flags = []
        var partitioner: Partitioner?
    }

    private static let straysToRefuse = 4
    /// In each round, a join checks so many records of each partition of an input.
    private static let joinSamples = 256

    private let job: StreamJob
    private let partitions: Int
    private let warnings: JobWarnings
    /// By partition number, then by input.
    @safe @exclusivity(unchecked) private var samples: [[PlacementSample]]
    private var summaries: [Summary]
    /// The records that joins have checked in this round, by partition number and then by input.
    @safe @exclusivity(unchecked) private var checked: [Int] = []

    init(_ job: StreamJob, partitions: Int, _ warnings: JobWarnings) {
        (self.job, self.partitions, self.warnings) = (job, partitions, warnings)
        samples = Array(repeating: [], count: partitions)
        summaries = job.inputs.map { _ in Summary() }
    }

    func beginRound() { checked = Array(repeating: 0, count: partitions * job.inputs.count) }

    /// Whether a join should check its next record of this input.
    func takesSample(of input: Int, in partition: Int) -> Bool {
        let index = partition * job.inputs.count + input
        guard checked[index] < Self.joinSamples else { return false }
        checked[index] += 1
        return true
    }

    func load(_ owned: OwnedPartition) throws {
        samples[owned.number] = try job.inputs.map {
            try PlacementSample(stored: try owned.state.get(Self.key(of: $0)))
        }
        for input in job.inputs.indices { summarize(input) }
    }

    func save(_ owned: OwnedPartition) throws {
        for input in job.inputs.indices where samples[owned.number][input].isChanged {
            samples[owned.number][input].isChanged = false
            try owned.state.set(
                Self.key(of: job.inputs[input]), to: samples[owned.number][input].stored)
        }
    }

    private static func key(of input: StreamJob.Input) -> Bytes {
        StateKey.job(.placement, nil, Bytes(input.topic))
    }

    /// Whether the partition has seen too few keys of the input.
    func wantsKeys(of input: Int, in partition: Int) -> Bool {
        !job.inputs[input].isOfStep && samples[partition][input].keys.count < PlacementSample.limit
    }

    /// Notes a key that the partition has got, as its writer and as this program encodes it.
    func sample(_ key: Bytes, encodedAs ownKey: Bytes, of input: Int, in partition: Int) {
        // librdkafka treats an empty key as no key.
        guard !job.inputs[input].isOfStep, !key.isEmpty else { return }
        let before = samples[partition][input].flags
        var flags = before
        if key != ownKey { flags.insert(.foreign) }
        if place(key, by: .murmur2) != partition { flags.insert(.notMurmur2) }
        if !flags.contains(.notCRC32), place(key, by: .crc32) != partition {
            flags.insert(.notCRC32)
        }
        if flags.contains(.foreign)
            ? place(ownKey, by: .murmur2) != partition : flags.contains(.notMurmur2)
        {
            flags.insert(.notAsRekeyed)
        }
        let isNewKey =
            wantsKeys(of: input, in: partition)
            && !samples[partition][input].keys.contains(key.murmur2)
        guard isNewKey || flags != before else { return }
        if isNewKey { samples[partition][input].keys.append(key.murmur2) }
        samples[partition][input].flags = flags
        samples[partition][input].isChanged = true
        summarize(input)
    }

    func followsPartitioner(_ input: Int) -> Bool { summaries[input].partitioner != nil }

    /// Notes that a key was looked for in `input`. Returns the refusal, if many stray.
    ///
    /// - Parameter reader: the input whose record has looked into a table.
    func check(
        _ key: Bytes, in input: Int, for reader: Int?, partition: Int, wasFound: Bool,
        mayRefuse: Bool
    ) -> EventLogError? {
        guard !wasFound, strays(key, from: input, for: reader, partition: partition) else {
            // Enough of them outweigh all strays that are remembered.
            guard samples[partition][input].reached < 3 * PlacementSample.limit else { return nil }
            samples[partition][input].reached += 1
            samples[partition][input].isChanged = true
            return nil
        }
        var sample = samples[partition][input]
        if sample.strays.count < PlacementSample.limit, !sample.strays.contains(key.murmur2) {
            sample.strays.append(key.murmur2)
            sample.isChanged = true
            samples[partition][input] = sample
        }
        var message: String {
            "the job \(job.name) looks for the key \(key.quoted) in \(job.inputs[input].topic)-"
                + "\(partition), and that topic's partitioner puts it elsewhere, so they cannot meet; "
                + "read the inputs that are not placed by murmur2 of this key through job.rekey, "
                + "and start again with log.reset(job)"
        }
        if mayRefuse, sample.strays.count >= Self.straysToRefuse,
            sample.reached < 3 * sample.strays.count
        {
            return EventLogError(.partitionsDiffer, message, refusal: .misplacedKeys)
        }
        warnings.warn(.strayKey, message)
        return nil
    }

    private func strays(_ key: Bytes, from input: Int, for reader: Int?, partition: Int) -> Bool {
        let summary = summaries[input]
        if let reader, job.inputs[reader].isOfStep, summary.flags.contains(.notAsRekeyed) {
            return true
        }
        guard let partitioner = summary.partitioner, !summary.flags.contains(.foreign), !key.isEmpty
        else { return false }
        return place(key, by: partitioner) != partition
    }

    private func place(_ key: Bytes, by partitioner: Partitioner) -> Int {
        partitioner == .murmur2 ? key.partition(among: partitions) : Int(key.crc32) % partitions
    }

    private func summarize(_ input: Int) {
        if job.inputs[input].isOfStep {
            summaries[input].partitioner = .murmur2
            return
        }
        let all = samples.filter { !$0.isEmpty }.map { $0[input] }
        let flags = all.reduce(PlacementSample.Flags()) { $0.union($1.flags) }
        // Each key that fits halves the chance of a coincidence at least so many times.
        let bits = Int.bitWidth - 1 - partitions.leadingZeroBitCount
        let isEnough = bits * all.reduce(0) { $0 + $1.keys.count } >= PlacementSample.limit
        let fitting = [Partitioner.murmur2, .crc32].first { !flags.contains($0.exception) }
        summaries[input] = Summary(flags: flags, partitioner: isEnough ? fitting : nil)
        guard let own = summaries[input].partitioner,
            let other = summaries.firstIndex(where: { $0.partitioner ?? own != own })
        else { return }
        warnings.warn(
            .placement,
            "the job \(job.name) reads \(job.inputs[input].topic), whose keys are placed by "
                + "\(own.rawValue), and \(job.inputs[other].topic), whose keys are not; equal keys "
                + "meet only if you read the one that is placed by CRC-32 through job.rekey")
    }
}

extension JobContext {
    @inline(__always) func takesPlacementSample(of input: Int) -> Bool {
        guard let number = owned?.number else { return false }
        return placement?.takesSample(of: input, in: number) ?? false
    }

    func samplePlacement(of key: Bytes, encodedAs ownKey: Bytes, in input: Int) {
        guard let placement, let owned else { return }
        placement.sample(key, encodedAs: ownKey, of: input, in: owned.number)
    }

    func checkPlacement(of key: Bytes, in input: Int, for reader: Int?, wasFound: Bool) {
        guard let placement, let owned, refusal == nil else { return }
        refusal = placement.check(
            key, in: input, for: reader, partition: owned.number, wasFound: wasFound,
            mayRefuse: self.input.map(placement.followsPartitioner) ?? false)
    }
}

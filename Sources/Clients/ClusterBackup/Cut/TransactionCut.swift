internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Decides which transactions belong to a backup that ends at the last of some `LogSamples`.
/// Performs no I/O.
///
/// No set of offsets separates whole transactions while producers overlap. So the cut is a point
/// between two transactions of each producer, chosen so that:
///
/// 1. A transaction is included in all of its partitions or in none.
/// 2. A transaction that was decided before the first sample ended is included.
/// 3. If an included transaction commits a group offset, the records before that offset are included.
///
/// The log does not say which records in different partitions belong to one transaction. But a
/// producer's transactions follow one another, and two things tell them apart. One is the producer
/// epoch, which is new for every transaction with KIP-890. The other is a coordinator's state between
/// two samples, if it places every record of the producer before or after that moment.
///
/// Input: each partition's batches in order, up to the last sample. They may begin at any offset that
/// was stable before the first sample.
struct TransactionCut {
    /// The records of one committed transaction in one partition.
    private struct Part {
        let partition: TopicPartition
        let epoch: ProducerEpoch
        let start: Offset
        /// The first sample that shows its first batch, its last batch, and its marker.
        let firstSample: Int
        var lastSample: Int
        var markerSample: Int
        /// In `__consumer_offsets`: the highest offset that it commits for each partition.
        var commits: [TopicPartition: Offset] = [:]
        /// How many of the moments that separate its producer's transactions come before it.
        var separations = 0

        /// Equal for all parts of a transaction, and never lower for a later transaction.
        var rank: Rank { Rank(epoch: epoch, separations: separations) }

        /// Whether its transaction comes after the one that had `phase` between the samples `n` and
        /// `n + 1`. An open transaction counts as after. nil if the samples do not tell.
        func isAfter(_ phase: LogSamples.Phase, at n: Int) -> Bool? {
            let before = phase == .open ? markerSample : firstSample
            let after = phase == .ending ? lastSample : markerSample
            return before <= n ? false : after > n + 1 ? true : nil
        }
    }

    private struct Rank: Comparable {
        let epoch: ProducerEpoch
        let separations: Int

        static func < (left: Rank, right: Rank) -> Bool {
            (left.epoch, left.separations) < (right.epoch, right.separations)
        }
    }

    /// The samples are too far apart for this producer. More of them may do.
    struct Unresolved: Error {
        let producer: ProducerID
    }

    let samples: LogSamples
    /// The parts whose marker has not been read yet.
    private var open: [TopicPartition: [ProducerID: Part]] = [:]
    /// The parts whose marker is not in the first sample. Earlier ones are always included.
    private var closed: [ProducerID: [Part]] = [:]
    /// The highest epoch of a marker before the last sample. That sample shows all records of lower
    /// epochs.
    private var markerEpochs: [ProducerID: ProducerEpoch] = [:]

    init(_ samples: LogSamples) { self.samples = samples }

    /// Takes a marker, or a batch of a committed transaction. Other batches are ignored.
    mutating func add(_ batch: RecordBatch, of partition: TopicPartition) throws {
        let header = batch.header
        guard header.attributes.isTransactional else { return }
        let (producer, epoch) = (header.producerID, header.producerEpoch)
        let sample = samples.firstShowing(header.baseOffset, of: partition)
        let earlier = open[partition]?.removeValue(forKey: producer)
        if header.attributes.isControl {
            if sample < samples.last {
                markerEpochs[producer] = max(epoch, markerEpochs[producer] ?? epoch)
            }
            guard var part = earlier, sample > 0 else { return }
            part.markerSample = sample
            return closed[producer, default: []].append(part)
        }
        var part =
            earlier
            ?? Part(
                partition: partition, epoch: epoch, start: header.baseOffset, firstSample: sample,
                lastSample: sample, markerSample: samples.last + 1)
        part.lastSample = sample
        if partition.topic == ClusterBackup.offsetsTopic {
            var records = try batch.records(decompressionLimit: StoredRecords.decompressionLimit)
            while let record = try records.next() {
                guard let commit = try OffsetCommitRecord(record), let value = commit.value else {
                    continue
                }
                part.commits[commit.partition] = max(
                    Offset(value.offset), part.commits[commit.partition] ?? .zero)
            }
        }
        open[partition, default: [:]][producer] = part
    }

    /// For each partition and producer, the offset from which its transactions are left out.
    func excluded() throws(Unresolved) -> [TopicPartition: [ProducerID: Offset]] {
        var parts = closed
        for (producer, part) in open.values.joined() { parts[producer, default: []].append(part) }
        var pending: [ProducerID: Rank] = [:]
        for producer in Array(parts.keys) {
            let count = separate(&parts[producer, default: []], of: producer)
            // Transactions that may have more records after the last sample.
            pending[producer] = parts[producer]?.filter {
                $0.separations == count && $0.epoch >= markerEpochs[producer] ?? .none
            }.map(\.rank).min()
        }
        var excluded: [TopicPartition: [ProducerID: Offset]] = [:]
        var firstExcluded: [TopicPartition: Offset] = [:]
        while !pending.isEmpty {
            for (producer, rank) in pending {
                for part in parts[producer] ?? [] where part.rank >= rank {
                    // Otherwise it may have a marker in the first sample, in another partition.
                    guard part.separations > 0 || part.lastSample > 1 else {
                        throw Unresolved(producer: producer)
                    }
                    excluded[part.partition, default: [:]].merge(
                        [producer: part.start], uniquingKeysWith: min)
                    firstExcluded.merge([part.partition: part.start], uniquingKeysWith: min)
                }
                parts[producer]?.removeAll { $0.rank >= rank }
            }
            // Transactions that have consumed what is now left out.
            pending = parts.compactMapValues { parts in
                parts.filter { $0.commits.contains { $1 > firstExcluded[$0] ?? $1 } }.map(\.rank)
                    .min()
            }
        }
        return excluded
    }

    /// Counts the moments at which the samples separate a producer's transactions, in all and before
    /// each part.
    private func separate(_ parts: inout [Part], of producer: ProducerID) -> Int {
        var count = 0
        for (n, phases) in samples.phases.enumerated() {
            guard let phase = phases[producer],
                parts.allSatisfy({ $0.isAfter(phase, at: n) != nil })
            else { continue }
            count += 1
            for index in parts.indices where parts[index].isAfter(phase, at: n) == true {
                parts[index].separations += 1
            }
        }
        return count
    }
}

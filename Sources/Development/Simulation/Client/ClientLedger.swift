internal import ApusClient

/// What ApusClient has told the programs of a `ClientSeed`. It accuses the first contradiction.
///
/// Writers fill the source. Copiers copy it to the same partitions of the target in transactions.
/// Members of another group handle it. An observer reads both topics from their start.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClientLedger: @unchecked Sendable {
    /// A record's value: who wrote it, and the count of its records before.
    struct Value: Hashable, CustomStringConvertible {
        let writer: Int
        let number: Int

        var description: String { "\(writer):\(number)" }
    }

    private struct Place: Hashable {
        let partition: Int32
        let offset: Int64
    }

    let renewed: RenewedTopic
    private let judge: Judge
    /// What the observer has read, by partition.
    private var source: [[Value]]
    private var target: [[Value]]
    private var places: [Value: Place] = [:]
    private var newest: [[Int: Int]]
    /// In the order of their results. The offset is nil if the broker did not say.
    private var acknowledged: [(value: Value, partition: Int32, offset: Int64?)] = []
    private var failed: Set<Value> = []
    private var handled: [Place: Value] = [:]
    /// Records that the client has taken, and whose result it still owes.
    private(set) var pending = 0
    /// Whether the writers are to go on.
    var isWriting = true

    init(partitions: Int, judge: Judge) {
        self.judge = judge
        renewed = RenewedTopic(judge: judge)
        source = Array(repeating: [], count: partitions)
        target = source
        newest = source.map { _ in [:] }
    }

    var acknowledgedCount: Int { acknowledged.count }

    /// How many records have been acknowledged, copied and handled.
    var progress: [Int] { [acknowledged.count, target.joined().count, handled.count] }

    func taken() { pending += 1 }

    func completed(_ value: Value, _ result: Result<RecordReceipt, KafkaError>) {
        pending -= 1
        switch result {
        case .success(let receipt): acknowledged.append((value, receipt.partition, receipt.offset))
        case .failure(let error):
            guard !error.isOutcomeUnknown else { return }
            failed.insert(value)
            judge.require(places[value] == nil, "\(value) was read, and has failed for certain")
        }
    }

    func observedInSource(_ value: Value, partition: Int32, offset: Int64) {
        let index = Int(partition)
        judge.require(!failed.contains(value), "\(value) has failed for certain, and is read")
        judge.require(
            offset == source[index].count,
            "offset \(offset) of source-\(partition) follows \(source[index].count) records")
        judge.require(
            places.updateValue(Place(partition: partition, offset: offset), forKey: value) == nil,
            "\(value) is in the source twice")
        let before = newest[index].updateValue(value.number, forKey: value.writer) ?? -1
        judge.require(before < value.number, "\(value) follows \(before) in source-\(partition)")
        source[index].append(value)
        compare(index, at: source[index].count - 1)
    }

    func observedInTarget(_ value: Value, partition: Int32) {
        target[Int(partition)].append(value)
        compare(Int(partition), at: target[Int(partition)].count - 1)
    }

    private func compare(_ index: Int, at place: Int) {
        guard place < min(source[index].count, target[index].count) else { return }
        judge.require(
            source[index][place] == target[index][place],
            "record \(place) of target-\(index) is \(target[index][place]), and that of the source "
                + "is \(source[index][place])")
    }

    func handled(_ value: Value, partition: Int32, offset: Int64) {
        let before = handled.updateValue(value, forKey: Place(partition: partition, offset: offset))
        judge.require(
            before ?? value == value, "offset \(offset) of source-\(partition) has two values")
    }

    func lost(_ loss: DataLoss) { judge.accuse("a consumer reports a loss: \(loss)") }

    /// What is still missing, or nil.
    var shortfall: String? {
        for (value, partition, offset) in acknowledged {
            guard let place = places[value], place.partition == partition,
                place.offset == offset ?? place.offset
            else {
                return "\(value) was acknowledged at offset \(offset ?? -1), and is not read there"
            }
        }
        for (index, values) in source.enumerated() {
            if target[index].count != values.count {
                return "target-\(index) has \(target[index].count) of \(values.count) records"
            }
            for (offset, value) in values.enumerated()
            where handled[Place(partition: Int32(index), offset: Int64(offset))] != value {
                return "offset \(offset) of source-\(index) is not handled"
            }
        }
        return nil
    }
}

internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// One attempt at dead letters. The offsets without a record are finished first, so that they neither get a letter
/// nor wait for a topic that takes none.
extension SharePartitionDriver {
    typealias Undeliverable = SharePartition.Undeliverable

    func writeLetters(_ due: [Undeliverable], _ settings: ShareGroupSettings) {
        let isAccepted = context.world.background.submit(to: .requests) { [self] in
            do throws(Refusal) {
                let empty = try EmptyOffsets(
                    among: due, in: partition, readsCommitted: settings.readsCommitted,
                    contentLimit: context.view.now.settings.maxRequestBytes)
                var rest: [Undeliverable] = []
                advance { machine, _ in
                    rest = machine.finish(
                        empty: empty.offsets, deletedCount: empty.deletedCount, among: due)
                }
                produceLetters(rest, settings)
            } catch {
                endLetters(due, written: 0, error)
            }
        }
        if !isAccepted {
            endLetters(due, written: 0, Refusal(.requestTimedOut, "the broker is too busy"))
        }
    }

    private func produceLetters(_ ranges: [Undeliverable], _ settings: ShareGroupSettings) {
        if ranges.isEmpty { return endLetters([], written: 0, nil) }
        let letters = ranges.map {
            DeadLetter(
                first: $0.first, last: $0.last, deliveryCount: $0.deliveryCount,
                cause: $0.failure)
        }
        let committed = Guarded(0)
        context.deadLetters.write(letters, of: key, settings: settings) { more in
            committed.withLock { $0 += more }
        } _: { [self] refusal in
            endLetters(ranges, written: committed.withLock { $0 }, refusal)
        }
    }

    private func endLetters(_ ranges: [Undeliverable], written: Int, _ refusal: Refusal?) {
        context.totals.withLock {
            $0.deadLetters += written
            if refusal != nil { $0.failedDeadLetterWrites += 1 }
        }
        if let refusal {
            let count = ranges.reduce(0) { $0 + Int($1.last.distance(from: $1.first)) + 1 }
            context.world.log(
                .warn,
                "cannot write \(count - written) dead letters for \(partition.id) of share group "
                    + "\(key.group.debugDescription), and will try again: \(refusal.message)")
        }
        advance { $0.didWriteLetters(ranges, count: written, error: refusal, at: $1) }
    }
}

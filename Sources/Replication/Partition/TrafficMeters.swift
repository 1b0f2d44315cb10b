internal import ApusPrimitives
internal import Synchronization

/// Records, bytes and requests that went through. A request counts once for each partition that it names.
package struct Traffic: Sendable, Equatable {
    package enum Kind: Int, CaseIterable {
        case messagesIn, bytesIn, bytesOut, produces, failedProduces, fetches, failedFetches
    }

    private var counts = [UInt64](repeating: 0, count: Kind.allCases.count)

    package subscript(kind: Kind) -> UInt64 { counts[kind.rawValue] }

    package mutating func add(_ meter: PartitionMeter) { add(meter.own, from: 0) }

    fileprivate mutating func add(_ counters: CounterBank, from start: Int) {
        for index in counts.indices { counts[index] &+= counters[start + index] }
    }

    package init() {
    }
}

/// What went through all partitions since the start, those that are gone included.
///
/// Partitions are spread over a few cache lines, so that loops seldom write to the same one.
package final class TrafficTotals: Sendable {
    private static let lines = 16
    /// Counters a line; the first ones are used.
    private static let width = 16
    private let counters = CounterBank(count: lines * width)
    private let meters = Atomic<Int>(0)

    package var now: Traffic {
        var sum = Traffic()
        for line in 0..<Self.lines { sum.add(counters, from: line * Self.width) }
        return sum
    }

    package init() {}

    /// A meter for one more partition.
    func makeMeter() -> PartitionMeter {
        let number = meters.wrappingAdd(1, ordering: .relaxed).oldValue
        return PartitionMeter(totals: counters, start: number % Self.lines * Self.width)
    }
}

/// What went through one partition since this broker took it up. Callable from any thread.
package final class PartitionMeter: Sendable {
    private let totals: CounterBank
    /// Where its line begins in `totals`.
    private let start: Int
    fileprivate let own = CounterBank(count: Traffic.Kind.allCases.count)

    fileprivate init(totals: CounterBank, start: Int) {
        self.totals = totals
        self.start = start
    }

    package func count(_ kind: Traffic.Kind, _ amount: Int = 1) {
        own.add(UInt64(clamping: amount), to: kind.rawValue)
        totals.add(UInt64(clamping: amount), to: start + kind.rawValue)
    }
}

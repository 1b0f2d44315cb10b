/// Keeps calls in the order in which they began, within each lane. A call may be in several lanes.
///
/// States of a turn: *taken*; *waiting*, once it has its work; *running*, once all earlier turns of its lanes
/// are gone; *ended*. One that ends before it runs keeps its place, so that later ones do not pass earlier ones.
/// Inputs: `take`, `begin`, `withdraw`, `end`. Effects: the work that may start now, which the owner starts outside its lock.
///
/// Bound: one turn for each call under way, and for each that ended behind one.
package struct Turns<Lane: Hashable & Sendable, Work: Sendable>: Sendable {
    package typealias ID = UInt64

    private struct Turn {
        let lanes: [Lane]
        /// How many of its lanes still have an earlier turn.
        var blockedLanes = 0
        /// The next turn in each lane that has one.
        var next: [ID] = []
        var work: Work?
        var hasEnded = false
    }

    private var turns: [ID: Turn] = [:]
    private var last: [Lane: ID] = [:]
    private var count: ID = 0

    package init() {}

    package var isEmpty: Bool { turns.isEmpty }

    /// Takes the last place in each lane. `end` has to follow.
    package mutating func take(in lanes: [Lane]) -> ID {
        count += 1
        var turn = Turn(lanes: lanes)
        for lane in lanes {
            guard let earlier = last.updateValue(count, forKey: lane), earlier != count else {
                continue
            }
            turns[earlier]?.next.append(count)
            turn.blockedLanes += 1
        }
        turns[count] = turn
        return count
    }

    /// Returns `work` if it may start now. Otherwise a later `end` returns it.
    package mutating func begin(_ id: ID, with work: Work) -> Work? {
        if turns[id]?.blockedLanes == 0 { return work }
        turns[id]?.work = work
        return nil
    }

    /// Ends a turn that still waits for others, and drops its work. Returns whether it did.
    @discardableResult
    package mutating func withdraw(_ id: ID) -> Bool {
        guard turns[id]?.blockedLanes ?? 0 > 0 else { return false }
        turns[id]?.hasEnded = true
        turns[id]?.work = nil
        return true
    }

    /// Returns the work that may start now. Ending a turn again does nothing.
    package mutating func end(_ id: ID) -> [Work] {
        if withdraw(id) { return [] }
        var started: [Work] = []
        var ending = [id]
        while let id = ending.popLast(), let turn = turns.removeValue(forKey: id) {
            for lane in turn.lanes where last[lane] == id { last[lane] = nil }
            for next in turn.next {
                turns[next]?.blockedLanes -= 1
                guard turns[next]?.blockedLanes == 0 else { continue }
                if turns[next]?.hasEnded == true { ending.append(next) }
                if let work = turns[next]?.work.take() { started.append(work) }
            }
        }
        return started
    }
}

internal import ApusPrimitives
import Testing

@Suite("Waits for an offset") struct OffsetWaitsTests {
    @Test("an appended waiter leaves when its offset is reached, and not before earlier ones")
    func appending() {
        var waits = OffsetWaits<String>()
        for (name, offset) in [("a", 3), ("b", 7), ("c", 5), ("d", 9)] {
            waits.append(name, until: Offset(Int64(offset)))
        }
        let released = [2, 3, 6, 7].map { waits.popAll(upTo: Offset($0)) }
        #expect(released == [[], ["a"], [], ["b", "c"]])
        #expect(waits.first == "d")
        let rest = waits.popAll()
        #expect(rest == ["d"] && waits.isEmpty)
    }

    @Test("an inserted waiter overtakes higher offsets, but not equal ones")
    func inserting() {
        var waits = OffsetWaits<String>()
        for (name, offset) in [("a", 7), ("b", 3), ("c", 7), ("d", 3), ("e", 5)] {
            waits.insert(name, until: Offset(Int64(offset)))
        }
        let released = [3, 6, 7].map { waits.popAll(upTo: Offset($0)) }
        #expect(released == [["b", "d"], ["e"], ["a", "c"]])
    }

    @Test("waiters that give up do not pile up behind one that stays")
    func abandoning() {
        var waits = OffsetWaits<Int>()
        waits.append(0, until: Offset(1))
        for number in 1...1000 {
            waits.append(number, until: Offset(Int64(number)))
            waits.noteAbandoned { $0 == 0 }
            #expect(waits.count <= 2)
        }
        let first = waits.popFirst(upTo: Offset(1))
        #expect(first == 0)
    }
}

import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("A share group's progress in a log with other offsets") struct ShareProgressTests {
    private func progress(_ batches: [ClosedRange<Int64>], span: ClosedRange<Int64>?, count: Int64)
        -> ShareProgress
    {
        ShareProgress(
            batches: batches.map {
                var batch = ShareUpdateValue.StateBatch()
                (batch.firstOffset, batch.lastOffset) = ($0.lowerBound, $0.upperBound)
                return batch
            },
            spans: [span].compactMap { $0 }.map {
                var span = ShareUpdateValue.DueSpan()
                (span.firstOffset, span.lastOffset) = ($0.lowerBound, $0.upperBound)
                span.count = count
                return span
            })
    }

    @Test("it says nothing of the offsets beyond a shorter log's end")
    func cut() {
        let whole = progress([1...2, 4...6, 20...21], span: 7...12, count: 5)
        #expect(
            whole.renumbered { min($0, Offset(9)) }
                == progress([1...2, 4...6], span: 7...8, count: 2))
        #expect(
            whole.renumbered { min($0, Offset(5)) }
                == progress([1...2, 4...4], span: nil, count: 0)
        )
        #expect(whole.renumbered { min($0, Offset(1)) } == .empty)
    }

    @Test("a range whose records are gone does not pass to their neighbours")
    func gaps() {
        let left: [Int64] = [0, 3, 4, 9, 10]
        let moved = progress([1...2, 4...6], span: 7...12, count: 5).renumbered { old in
            Offset(Int64(left.count { $0 < old.rawValue }))
        }
        #expect(moved == progress([2...2], span: 3...4, count: 2))
    }
}

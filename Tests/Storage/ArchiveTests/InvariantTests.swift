import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusArchive

@Suite("An archive's invariants")
struct InvariantTests {
    private let head = ArchiveHead(archive: UUID128(high: 1, low: 1), start: .zero)

    private func piece(_ start: Int64, _ end: Int64) -> ArchiveEntry {
        ArchiveEntry(placeholderFor: Offset(start)..<Offset(end), version: 1, time: Timestamp(0))
    }

    private func draft(_ entries: [ArchiveEntry], epochs: [Int32] = [1, 2]) -> ArchiveDraft {
        let epochs = epochs.enumerated().map {
            LeaderEpochs.Entry(LeaderEpoch($0.element), from: Offset(Int64($0.offset)))
        }
        return ArchiveDraft(replacing: head, entries: entries, epochs: epochs)
    }

    @Test("a draft names the one that is broken, and may have a gap")
    func drafts() {
        let page = ArchiveEntry(summing: [piece(0, 5)], version: 1, token: .zero)
        let broken = [
            draft([page, piece(5, 7), piece(8, 9)]), draft([piece(0, 5), piece(4, 9)]),
            draft([page]),
            draft([piece(0, 5)], epochs: [2, 2]),
        ].map { $0.brokenInvariant?.description }
        #expect(
            broken == [
                nil, "the entries overlap", "the last entry is a page",
                "the leader epochs do not ascend",
            ])
    }

    @Test("the uploader names the one that an effect would break")
    func effects() {
        var machine = UploadMachine(pieceBytes: 100, pieceLimit: 1, allowsGaps: true)
        var effects: [UploadMachine.Effect] = []
        machine.step(
            .polled(head, bound: Offset(9), intervalMilliseconds: 0),
            now: MonotonicTime(nanoseconds: 0),
            into: &effects)
        func broken(by effect: UploadMachine.Effect) -> String? {
            machine.invariant(brokenBy: effect)?.description
        }
        let (draft, other) = (draft([piece(0, 5)]), ArchiveHead(archive: .zero, start: .zero))
        #expect(broken(by: .cut(Offset(5)..<Offset(9), draft)) == nil)
        #expect(
            broken(by: .cut(Offset(4)..<Offset(9), draft)) == "a cut begins before the draft's end")
        #expect(
            broken(by: .cut(Offset(5)..<Offset(10), draft))
                == "a cut has records that are not committed")
        #expect(broken(by: .publish(draft, other)) == "a draft is published under another head")
        #expect(broken(by: .publish(draft, head)) == "a draft is published without a new piece")
    }
}

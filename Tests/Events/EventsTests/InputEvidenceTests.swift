import Testing

@testable import ApusEvents

@Suite("Where an input resumes") struct InputEvidenceTests {
    private static let first = RecordFingerprint(offset: 0, timestamp: 1, checksum: 1)
    private static let stored = InputProgress(
        topicID: "a", next: 40, first: first,
        last: RecordFingerprint(offset: 38, timestamp: 9, checksum: 2))
    private static let same = CommittedPosition.Author.job(stamp: InputProgress.stamp(of: stored))
    private static let later = CommittedPosition.Author.job(stamp: "other")

    /// Checks the verdict for a state at offset 40 of the topic with the id "a".
    private func check(
        _ wanted: String, committed: (Int64, CommittedPosition.Author)? = (40, same),
        id: String = "a",
        log: Range<Int64> = 0..<100, last: InputEvidence.LastRecord = .unknown,
        at location: SourceLocation = #_sourceLocation,
        _ change: (inout InputEvidence) -> Void = { _ in }
    ) {
        var evidence = InputEvidence(
            stored: Self.stored, committed: committed.map { CommittedPosition($0, by: $1) },
            topicID: id,
            start: log.lowerBound, end: log.upperBound, lastRecord: last)
        change(&evidence)
        let found =
            switch evidence.verdict {
            case .resume(let progress, let warning):
                "\(progress.next)" + (warning.map { " \($0)" } ?? "")
            case .refuse(let refusal): "\(refusal)"
            }
        #expect(found == wanted, sourceLocation: location)
    }

    @Test("the state decides, unless somebody else has moved the position forward")
    func positions() {
        check("40")
        check("40", committed: nil, log: 40..<100)
        check("40", committed: (10, Self.later), log: 20..<100)
        check("40 repeats", committed: (160, Self.later))
        check("40 repeats", committed: (60, .unknown)) { $0.isStateRestored = true }
        check("60 skips", committed: (60, .other)) { $0.hasRecordsBetween = true }
        check("41", committed: (41, .job(stamp: nil)), log: 41..<100)
        check("deleted", committed: (60, Self.later), log: 50..<100)
        check("deleted", committed: nil, log: 50..<100)
    }

    @Test(
        "the log must have the last record, unless compaction or a truncation explains its absence")
    func log() {
        check("diverged", log: 0..<30)
        check("diverged", last: .contradicted)
        check("diverged", last: .absent)
        check("40", last: .absent) { $0.mayBeCompacted = true }
    }

    @Test("a job goes on where its input was truncated, unless its state was restored")
    func truncation() {
        check("30 lostRecords", log: 0..<30) { $0.truncation = 30 }
        check("30 lostRecords", last: .contradicted) { $0.truncation = 30 }
        check("30 lostRecords", log: 0..<100_000_030, last: .absent) { $0.truncation = 30 }
        check("50", committed: (60, .other)) { $0.truncation = 50 }
        check("deleted", log: 35..<100) { $0.truncation = 30 }
        check("diverged", last: .contradicted) { ($0.truncation, $0.isStateRestored) = (30, true) }
        check("lostState") { ($0.truncation, $0.stored, $0.isStateEmpty) = (0, nil, true) }
    }

    @Test("a restored topic is told from a new one")
    func identities() {
        check("25", committed: (25, Self.same), id: "b")
        check("25", committed: (25, .job(stamp: nil)), id: "b")
        check("25", committed: nil, id: "b", last: .at(24))
        check("25 repeats", committed: (70, Self.later), id: "b", last: .at(24))
        check("diverged", committed: (10, Self.later), id: "b", last: .absent)
        check("ambiguous", committed: nil, id: "b", last: .contradicted)
        check("diverged", committed: nil, id: "b", last: .absent) { $0.firstRecord = Self.first }
        check("0", committed: nil, id: "b", last: .absent)
        check("5 missesDeleted", committed: nil, id: "b", log: 5..<9, last: .absent)
        check("5 missesDeleted", committed: (5, .unknown), id: "b", log: 5..<9, last: .absent)
    }

    @Test("a translated position keeps the last record, by which the next restore is checked")
    func translated() {
        let evidence = InputEvidence(
            stored: Self.stored, committed: CommittedPosition(25, by: Self.same), topicID: "b",
            start: 0, end: 100, lastRecord: .at(24))
        let last = RecordFingerprint(offset: 24, timestamp: 9, checksum: 2)
        let progress = InputProgress(topicID: "b", next: 25, first: Self.first, last: last)
        #expect(evidence.verdict == .resume(progress))
    }
}

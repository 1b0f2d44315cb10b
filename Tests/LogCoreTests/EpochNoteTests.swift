import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusLogEngine

@Suite("The file of noted leader epochs") struct EpochNoteTests {
    private let files = PosixFileSystem()

    private func note(_ epoch: Int32, of log: Log, in notes: EpochNotes) throws {
        let outcome = Guarded<LogError??>(nil)
        notes.note(LeaderEpoch(epoch), of: log, upTo: .zero) { error in
            outcome.withLock { $0 = .some(error) }
        }
        try eventually { outcome.withLock { $0 != nil } }
        try #require(outcome.withLock { $0! == nil })
    }

    @Test(
        "a torn write leaves the note before it, and a withdrawn note is in neither file",
        arguments: [false, true])
    func torn(isWithdrawn: Bool) throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        let notes = EpochNotes(of: directory)
        for epoch: Int32 in [1, 2] { try note(epoch, of: log, in: notes) }
        #expect(EpochNotes(of: directory).epoch(of: log) == LeaderEpoch(2))
        if isWithdrawn { try notes.withdraw([scene.partition]) }
        try files.open("\(scene.path)/\(EpochNotes.fileName)", .readWrite).write(Bytes("x"), at: 52)
        #expect(EpochNotes(of: directory).epoch(of: log) == (isWithdrawn ? .none : LeaderEpoch(1)))
    }
}

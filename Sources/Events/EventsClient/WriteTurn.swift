internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// The place of an append or a transaction among those that actors have begun on the same topics.
///
/// One producer sends all appends, and keeps their order. So an append only waits until the earlier ones are
/// *handed over*. A transaction has a producer of its own, and waits until they are *finished*.
///
/// Tasks that are not on an actor begin in no particular order. They take no turn, so their transactions run at once.
struct WriteTurn: Sendable {
    enum Stage: Sendable { case handedOver, finished }

    private struct Lane: Hashable, Sendable {
        let topic: String
        let stage: Stage
    }

    private typealias Line = Turns<Lane, AsyncStream<Void>.Continuation>

    private let line: Watched<Line>
    private let turns: (handedOver: Line.ID, finished: Line.ID)

    /// `pass(.finished)` has to follow.
    init?(for output: EventOutput, _ session: Session, on actor: (any Actor)?) throws {
        guard actor != nil else { return nil }
        do { line = try session.kafka.attachment { Watched(Line()) } } catch {
            throw EventLogError.translating(error)
        }
        turns = line.update { line in
            let handedOver = output.parts.map { Lane(topic: $0.topic, stage: .handedOver) }
            let finished = output.parts.map { Lane(topic: $0.topic, stage: .finished) }
            return (line.take(in: handedOver), line.take(in: finished))
        }
    }

    /// Returns when all earlier writes have passed the stage. Throws if the task is cancelled.
    nonisolated(nonsending) func waitUntilEarlierOnes(are stage: Stage) async throws {
        let (signals, signal) = AsyncStream<Void>.makeStream()
        let id = stage == .handedOver ? turns.handedOver : turns.finished
        if line.update({ $0.begin(id, with: signal) }) == nil { for await _ in signals {} }
        try Task.checkCancellation()
    }

    /// Passes the stage, and the one before it.
    func pass(_ stage: Stage) {
        let signals = line.update {
            $0.end(turns.handedOver) + (stage == .finished ? $0.end(turns.finished) : [])
        }
        for signal in signals { signal.finish() }
    }
}

internal import ApusCodecs
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// Runs the asynchronous step of a consumer's codecs, and paces and reports its failures. For any
/// thread.
///
/// States: *flowing*; *failing*, since the first failure in a row. Effects: `stalled` and `resumed`.
final class PreparationAttempts: Sendable {
    private struct State {
        var pauses = RetryPauses()
        var stalls = StallReporter("delivery")
    }

    private let preparation: RecordPreparation
    private let cluster: Cluster
    private let settings: ConsumerSettings
    private let state = Mutex(State())

    init(_ preparation: RecordPreparation, _ settings: ConsumerSettings, _ cluster: Cluster) {
        (self.preparation, self.settings, self.cluster) = (preparation, settings, cluster)
    }

    func isReady(_ record: RawRecord) -> Bool { preparation.isReady(record.parts) }

    /// Makes one attempt, and pauses if the record is still not ready.
    ///
    /// - Throws: the failure once such failures have lasted for `outageTimeout`; cancellation.
    func attempt(_ record: RawRecord) async throws {
        var cause = "the codec's prepare step has no effect"
        do {
            try await preparation.run(record.parts)
            if isReady(record) { return succeeded() }
        } catch {
            try Task.checkCancellation()
            cause = "\(error)"
        }
        let now = cluster.clock.monotonic()
        let (pause, event, isOver) = state.withLock { state in
            let pause = state.pauses.failed(at: now, settings.retryDelays, because: .invalid(cause))
            let event = state.stalls.event(for: state.pauses.stall.map { [$0] } ?? [], now: now)
            return (pause, event, state.pauses.hasLasted(settings.outageLimit, at: now))
        }
        if let event { cluster.events.post(event) }
        try await cluster.timers.sleep(milliseconds: pause)
        guard isOver else { return }
        let place = "offset \(record.place.offset) of \(record.batch.partition)"
        throw KafkaError(.unreachable, "\(place) cannot be decoded yet: \(cause)")
    }

    private func succeeded() {
        let event = state.withLock { state in
            state.pauses = RetryPauses()
            return state.stalls.event(for: [], now: cluster.clock.monotonic())
        }
        if let event { cluster.events.post(event) }
    }
}

extension RawRecord {
    var parts: RecordPreparation.Parts {
        (batch.records.bytes(at: place.key), batch.records.bytes(at: place.value), codecHeaders)
    }

    var codecHeaders: [CodecInput.Header] {
        place.headerCount == 0 ? [] : record.headers.map { ($0.key, $0.value) }
    }
}

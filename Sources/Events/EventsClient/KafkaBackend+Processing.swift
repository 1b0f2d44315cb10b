internal import ApusClient
package import ApusEvents
internal import ApusRecordFormat
internal import LogCore

// `process` runs on the client's own scheduler, which keeps the member in its group while handlers work.

extension KafkaBackend {
    package func reportLoss(_ message: String) {
        try? session.kafka.report(.dataLost, message, level: .error)
    }

    package func process(_ request: ProcessRequest) async throws {
        let plan = try await ReadPlan(request.reading, self)
        let session = try session
        let kafka = session.kafka
        // The handlers' own tasks are cancelled a moment later. Until then no record may start or finish.
        let isCancelled = Watched(false)
        try await withTaskCancellationHandler {
            try await translating {
                try await kafka.schedule(
                    request.topic, group: request.name, concurrency: request.concurrency,
                    order: request.concurrency == 1 ? .byPartition : .byKey, until: plan.end,
                    settings: plan.settings,
                    preparing: (request.codecs.key.preparation, request.codecs.value.preparation),
                    failure: { [reading = request.reading] in
                        session.failure(after: $0, of: reading)
                    },
                    { place, content, partition, wait in
                        if isCancelled.value { return false }
                        let record = LogRecord(place, in: content, partition: partition)
                        let isFinished = try await untranslated {
                            try await request.handler(record) { milliseconds in
                                try await translating {
                                    try await wait.pause(milliseconds: milliseconds)
                                }
                            }
                        }
                        return isFinished && !isCancelled.value
                    })
            }
        } onCancel: {
            isCancelled.update { $0 = true }
        }
    }
}

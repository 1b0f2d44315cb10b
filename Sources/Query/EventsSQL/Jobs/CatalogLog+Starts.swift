internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSQL
internal import LogCore

/// Where a query begins that skips the records from before its creation.
extension CatalogLog {
    /// The query's starts, with the present ids of the topics that have been restored with the same offsets.
    func starts(of query: PersistentQuery) async throws -> [PersistentQuery.Start] {
        var starts = query.starts
        for (index, start) in query.starts.enumerated() {
            guard let fingerprint = start.fingerprint,
                let id = try await log.facts(of: start.topic)?.id, id != start.topicID,
                try await log.fingerprint(before: start) == fingerprint
            else { continue }
            starts[index].topicID = id
        }
        return starts
    }

    /// The rest of a sentence for each topic in which the query has yet to begin, and cannot where it should.
    func missedStarts(of query: PersistentQuery, as job: StreamJob) async throws -> [String] {
        var sentences: [String] = []
        let backend = try log.backend
        for start in try await starts(of: query) {
            guard let stage = job.stages(reading: start.topic).first else { continue }
            let positions = try await backend.positions(of: stage, in: start.topic)
            if try await backend.describe(start.topic).id == start.topicID {
                let earliest = try await backend.offsets(of: start.topic, at: .earliest)
                let count = zip(earliest.indices, start.offsets).filter { positions[$0.0] == nil }
                    .reduce(0) { $0 &+ Int(max(earliest[$1.0] &- $1.1, 0)) }
                if count == 0 { continue }
                sentences.append(
                    "misses up to \(count.counted("record")) of \(start.topic), deleted before it first ran"
                )
            } else if positions.isEmpty, start.offsets.contains(where: { $0 > 0 }) {
                sentences.append(
                    "reads \(start.topic) from its beginning, because that topic was created again, or restored with other offsets"
                )
            }
        }
        return sentences
    }
}

extension EventLog {
    /// A hash of each partition's last record before the start, with its offset; nil if there is none.
    func fingerprint(before start: PersistentQuery.Start) async throws -> String? {
        let earliest = try await backend.offsets(of: start.topic, at: .earliest)
        var offsets = try await backend.offsets(of: start.topic, at: .latest)
        guard start.offsets.count <= min(earliest.count, offsets.count),
            zip(start.offsets, offsets).allSatisfy({ $0 <= $1 })
        else { return nil }
        var unfinished = Set(start.offsets.indices.filter { earliest[$0] < start.offsets[$0] })
        if unfinished.isEmpty { return nil }
        // The very last offsets may be transaction markers.
        for index in unfinished { offsets[index] = max(earliest[index], start.offsets[index] - 16) }
        var last = start.offsets.map { _ in "" }
        try await readBatches(of: start.topic, from: offsets, until: .end) { records in
            for record in records where unfinished.contains(record.partition) {
                let end = start.offsets[record.partition]
                if record.offset >= end - 1 { unfinished.remove(record.partition) }
                if record.offset >= end { continue }
                last[record.partition] =
                    "\(record.offset) \(record.timestamp) \(record.value?.bytes.murmur2 ?? 0)"
            }
            return !unfinished.isEmpty
        }
        return last.allSatisfy(\.isEmpty) ? nil : "\(Bytes(last.joined(separator: ",")).murmur2)"
    }
}

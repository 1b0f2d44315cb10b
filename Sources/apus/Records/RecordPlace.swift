internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// A place in each partition, as a command line names it.
enum RecordPlace: Equatable {
    case query(OffsetQuery)
    case offset(Offset)
    /// So many offsets before the end.
    case last(Int64)
    /// So many milliseconds before now.
    case ago(Int64)

    /// nil for what is no place.
    init?(_ text: String) {
        if ["earliest", "beginning"].contains(text) {
            self = .query(.earliest)
        } else if ["latest", "end"].contains(text) {
            self = .query(.latest)
        } else if let number = Int64(text) {
            self =
                text.hasPrefix("-")
                ? .last(Int64(clamping: number.magnitude)) : .offset(Offset(number))
        } else if let time = UTCTime.typed(text.hasPrefix("s@") ? String(text.dropFirst(2)) : text)
        {
            // kcat writes s@MILLISECONDS.
            self = .query(.time(time))
        } else if let span = TimeSpan.milliseconds(text) {
            self = .ago(span)
        } else {
            return nil
        }
    }

    /// For a read that follows: from the very end it would get only the rest of an open transaction.
    var beforeOpenTransactions: Self {
        if case .query(.latest) = self { .query(.latestStable) } else { self }
    }

    /// A time after the last record is the end.
    func offsets(of partitions: [TopicPartition], _ admin: Admin) async throws -> [TopicPartition:
        Offset]
    {
        func ask(_ query: OffsetQuery) async throws -> [TopicPartition: Offset] {
            try await admin.offsets(of: partitions, at: query).compactMapValues { try $0.get() }
        }
        switch self {
        case .offset(let offset):
            // From eight digits on, a number may be a date, or seconds or milliseconds since 1970.
            if offset.rawValue >= 10_000_000,
                try await ask(.latest).values.allSatisfy({ $0 < offset })
            {
                throw ClientError.invalid(
                    "no partition has reached the offset \(offset); write a time as "
                        + "s@MILLISECONDS or 2024-05-01T10:30:00Z")
            }
            return Dictionary(partitions.map { ($0, offset) }) { $1 }
        case .query(.time(let time)):
            // The ends are asked first, so that a record written in between is not passed over.
            return try await ask(.latest).merging(ask(.time(time))) { $1 }
        case .query(let query): return try await ask(query)
        case .last(let count):
            var places = try await ask(.earliest)
            let ends = try await ask(.latest)
            let gaps = try await admin.gaps(below: ends)
            for (id, end) in ends {
                let first = gaps[id, default: .none].offset(count, before: end)
                places[id] = max(first, places[id] ?? end)
            }
            return places
        case .ago(let span):
            let time = Timestamp(admin.cluster.clock.wall().rawValue - span)
            return try await Self.query(.time(time)).offsets(of: partitions, admin)
        }
    }
}

extension Options {
    func place(_ name: String) throws(UsageError) -> RecordPlace? {
        let expected =
            "earliest, latest, an offset, -5 for the last five, an age such as 15m, "
            + "or a time such as 2024-05-01T10:30:00Z"
        return try value(name, expecting: expected) { RecordPlace($0) }
    }
}

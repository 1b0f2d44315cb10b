internal import LogCore

extension EventBackend {
    /// The starts of the partitions in which records were deleted before the name had read them.
    func overtakenStarts(of name: String, in topic: String) async throws -> [Int: Int64] {
        let starts = try await offsets(of: topic, at: .earliest)
        let positions = try await committedPositions(of: name, in: topic)
        return Dictionary(zip(0..., starts).filter { positions[$0]?.offset ?? $1 < $1 }) { $1 }
    }

    /// Runs a reader. If it fails because records were deleted unread, the error names the way past them.
    ///
    /// - Parameter owner: the name that the program knows, if the reader is a step of a job.
    nonisolated(nonsending) func explainingDeletions(
        in topics: [String], for name: String, of owner: String? = nil,
        _ body: nonisolated(nonsending) () async throws -> Void
    ) async throws {
        do { try await body() } catch let error as EventLogError
            where error.kind == .offsetOutOfRange && error.cause != nil && error.overtaken == nil
        {
            for topic in topics {
                guard let starts = try? await overtakenStarts(of: name, in: topic), !starts.isEmpty
                else { continue }
                throw EventLogError(
                    deletedUnreadIn: starts.keys.sorted().map { Place(topic, $0) }, by: name,
                    of: owner ?? name, cause: error.cause)
            }
            throw error
        }
    }
}

extension EventLogError {
    /// - Parameter places: partitions of one topic.
    init(
        deletedUnreadIn places: [Place], by reader: String, of owner: String,
        cause: (any Error)? = nil
    ) {
        self.init(
            .offsetOutOfRange,
            "records that \(owner) has yet to read have been deleted from \(places.listed); to go on without "
                + "them, call log.skipDeletedRecords(for: \"\(owner)\", in: topic)", cause: cause,
            refusal: .deletedInput)
        overtaken = (reader, places)
    }
}

extension [Place] {
    /// Names partitions of one topic in a message.
    var listed: String {
        let numbers = prefix(10).map { "\($0.partition)" } + (count > 10 ? ["…"] : [])
        return
            "partition\(count == 1 ? "" : "s") \(numbers.joined(separator: ", ")) of \(first?.topic ?? "")"
    }
}

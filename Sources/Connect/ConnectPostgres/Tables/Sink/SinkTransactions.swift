internal import ApusPrimitives

/// Runs a sink's transactions on one connection, each as a pipeline of prepared statements. Used by one task.
///
/// Bound: before a transaction, it drops its prepared statements if there are `statementLimit`.
struct SinkTransactions {
    /// One execution of a prepared statement.
    struct Call: Sendable {
        let name: String
        let values: [String?]
        /// How many rows it must change.
        var leastRows = 0
    }

    enum Outcome: Sendable {
        /// It has how many rows each call has changed.
        case committed([Int])
        /// The offsets are not as they were expected.
        case fenced
        /// A table is not as it was described.
        case altered
        /// The call at this index has changed too few rows.
        case short(Int)
        /// The index is that of the call. It is nil if the commit has failed.
        case refused(Int?, PostgresError)
    }

    private static let statementLimit = 2000

    let connection: PostgresConnection
    private var names: [ExactString: String] = [:]
    private var count = 0
    private var isStale = false

    init(_ connection: PostgresConnection) { self.connection = connection }

    /// A prepared statement keeps the types of its parameters when a column changes its own.
    mutating func forgetStatements() { isStale = true }

    /// Call it before the calls of a transaction are collected.
    mutating func tidy() async throws {
        guard isStale || names.count >= Self.statementLimit else { return }
        try await connection.run("DEALLOCATE ALL")
        names = [:]
        isStale = false
    }

    /// Returns the name under which the statement is prepared.
    mutating func prepared(_ text: String) async throws -> String {
        if let name = names[text] { return name }
        count += 1
        let name = "s\(count)"
        try await connection.perform { try $0.prepare(text, as: name) }
        names[text] = name
        return name
    }

    mutating func describe(_ table: TableName) async throws -> [[String?]] {
        let name = try await prepared(SinkColumn.query)
        let results = try await connection.perform { session in
            try session.pipeline { try session.send(prepared: name, [table.quoted]) }
        }
        if let error = results.lazy.compactMap(\.error).first { throw error }
        return results.first?.rows ?? []
    }

    /// The first of these values that its type refuses, which the server's errors do not say.
    ///
    /// - Parameter casts: each type is as the server spells it.
    func firstRefused(of casts: [(type: String, value: String?)]) async throws -> Int? {
        let results = try await connection.perform { session in
            try session.pipeline {
                for cast in casts {
                    try session.send("SELECT $1::\(cast.type) IS NULL", [cast.value])
                }
            }
        }
        guard let index = results.firstIndex(where: { $0.error != nil }),
            let error = results[index].error
        else { return nil }
        if error.isOutage { throw error }
        return error.isOfRecord ? index : nil
    }

    /// Commits the calls with the offset, or nothing. It throws `PostgresError` if anything else than a call fails.
    ///
    /// The tables are described again after the calls. Their locks then keep them from changing before the commit.
    mutating func commit(
        _ calls: [Call], advancing offset: (text: String, values: [String?]), in tables: [SinkTable]
    ) async throws -> Outcome {
        let advance = Call(name: try await prepared(offset.text), values: offset.values)
        let description = try await prepared(SinkColumn.query)
        let checks = tables.map { Call(name: description, values: [$0.name.quoted]) }
        let expected = tables.map(\.facts)
        return try await connection.perform { session in
            let results = try session.pipeline {
                try session.send("BEGIN", [])
                for call in [[advance], calls, checks].joined() {
                    try session.send(prepared: call.name, call.values)
                }
            }
            let rows = 2..<2 + calls.count
            var outcome: Outcome?
            if results.count > 1, results[1].error == nil, results[1].status == .done,
                results[1].affected != 1
            {
                outcome = .fenced
            } else if let index = Array(zip(calls, results.dropFirst(2))).firstIndex(where: {
                $1.error == nil && $1.status != .skipped && $1.affected < $0.leastRows
            }) {
                outcome = .short(index)
            } else if let index = results.firstIndex(where: { $0.error != nil }),
                let error = results[index].error
            {
                guard rows.contains(index), !error.isOutage else { throw error }
                outcome = .refused(index - rows.lowerBound, error)
            } else if results.count != rows.upperBound + checks.count {
                throw PostgresError(message: "the server has not responded to each statement")
            } else if results[rows.upperBound...].map(\.rows) != expected {
                outcome = .altered
            }
            if let outcome {
                try session.run("ROLLBACK")
                return outcome
            }
            do { try session.run("COMMIT") } catch let error as PostgresError where error.isOfRecord
            {
                return .refused(nil, error)
            }
            return .committed(results[rows].map(\.affected))
        }
    }
}

extension PostgresError {
    /// Whether executing a prepared statement has failed because of its values: a type, a constraint, the size of a row,
    /// a view's check, or a trigger's objection. Some types report bad text as an error of syntax.
    var isOfRecord: Bool {
        ["22", "23", "44"].contains(code.prefix(2)) || ["54000", "P0001", "42601"].contains(code)
    }
}

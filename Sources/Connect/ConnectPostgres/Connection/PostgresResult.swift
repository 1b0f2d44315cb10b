internal import ApusPrimitives
internal import CApusPostgres

/// A copy of what one statement has returned, as text.
struct PostgresResult: Sendable {
    /// The raw values are libpq's.
    enum Status: Int32 {
        case empty = 0
        case done, rows, copyOut, copyIn, badResponse, warning, failed, copyBoth, oneRow
        case pipelineEnd
        /// An earlier statement of its pipeline has failed.
        case skipped
    }

    struct Column: Sendable {
        let name: String
        let type: UInt32
        let modifier: Int32
    }

    let status: Status
    let columns: [Column]
    let rows: [[String?]]
    /// How many rows the statement has changed.
    let affected: Int
    let error: PostgresError?

    /// It is safe: all is copied, and the caller keeps the result alive meanwhile.
    init(copying result: OpaquePointer) {
        status = Status(rawValue: unsafe apus_pg_result_status(result)) ?? .failed
        // The result that begins a copy counts its columns, but does not describe them.
        let isCopy = [.copyOut, .copyIn, .copyBoth].contains(status)
        let numbers = unsafe 0..<(isCopy ? 0 : apus_pg_column_count(result))
        columns = numbers.map {
            unsafe Column(
                name: String(cString: apus_pg_column_name(result, $0)),
                type: apus_pg_column_type(result, $0),
                modifier: apus_pg_column_modifier(result, $0))
        }
        rows = (0..<(unsafe apus_pg_row_count(result))).map { row in
            numbers.map {
                unsafe apus_pg_is_null(result, row, $0) != 0
                    ? nil : String(cString: apus_pg_value(result, row, $0))
            }
        }
        affected = Int(unsafe String(cString: apus_pg_affected_rows(result))) ?? 0
        func field(_ letter: Unicode.Scalar) -> String? {
            unsafe apus_pg_error_field(result, Int32(letter.value)).map {
                unsafe String(cString: $0)
            }
        }
        guard status == .failed || status == .badResponse else {
            error = nil
            return
        }
        error = PostgresError(
            code: field("C") ?? "", message: field("M") ?? "the connection is lost",
            detail: field("D"),
            hint: field("H"))
    }
}

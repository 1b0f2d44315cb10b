internal import CApusJSONMembers

/// The members that a query wants of JSON objects, in the form that the scanner in C takes.
struct ScannedMembers: Sendable {
    private var bytes: [UInt8] = []
    private var names: [apus_json_name] = []
    private var lengths: UInt64 = 0
    /// Set it if a name that is not ASCII may match another one in upper case.
    var needsASCIINames = false
    var isPortable = false

    var count: Int { names.count }

    mutating func add(_ name: String, ignoresCase: Bool, staysRaw: Bool = false) {
        names.append(
            apus_json_name(
                start: UInt32(bytes.count), count: UInt32(name.utf8.count),
                ignores_case: ignoresCase,
                stays_raw: staysRaw))
        bytes += name.utf8
        lengths |= 1 &<< UInt64(name.utf8.count)
    }

    /// Scans the text of each row, and calls `declined` for those that the scanner does not accept.
    ///
    /// - Parameters:
    ///   - first: the column of the first name. The columns of the others must follow it.
    ///   - text: gives nil for a row that is to be left alone.
    @inline(__always) func scan(
        rows: Int, into first: CellColumn, text: (Int) -> SQLRecordPlace.Part?,
        declined: (Int) -> Void
    ) {
        precondition(rows <= CellColumn.capacity, "more rows than a column has")
        // The scanner reads only within the texts, which all outlive this call, and writes one cell in each name's column.
        unsafe bytes.withUnsafeBufferPointer { bytes in
            unsafe names.withUnsafeBufferPointer { names in
                var wanted = unsafe apus_json_wanted()
                unsafe wanted.bytes = bytes.baseAddress
                unsafe wanted.names = names.baseAddress
                unsafe wanted.count = names.count
                unsafe wanted.lengths = lengths
                unsafe wanted.needs_ascii_names = needsASCIINames
                unsafe wanted.is_portable = isPortable
                for row in 0..<rows {
                    guard let text = text(row) else { continue }
                    let isAccepted = unsafe apus_json_members(
                        UnsafePointer(bitPattern: text.address), max(text.count, 0), &wanted,
                        first.base + row,
                        CellColumn.capacity)
                    if !isAccepted { declined(row) }
                }
            }
        }
    }
}

internal import ApusPrimitives
internal import CApusJSONMembers

/// Puts the members of records into columns. A record is deferred unless all its wanted members can be read.
extension ColumnBatch {
    /// Once a batch has built so much, further records that need building are deferred.
    private static let mostBuiltBytes = 2 << 20

    func readMembers() {
        let places = places
        var isDeferred = places.map { $0.value.isNull || $0.needsDecoding }
        defer { self.isDeferred = isDeferred }
        guard program.members.count > 0 else {
            for row in places.indices where program.decodesValues && places[row].value.mayNameSchema
            {
                isDeferred[row] = true
            }
            return
        }
        let isAvro = readAvro(deferring: &isDeferred)
        program.members.scan(
            rows: places.count, into: column(0),
            text: { isDeferred[$0] || !isAvro.isEmpty && isAvro[$0] ? nil : places[$0].value },
            declined: { isDeferred[$0] = true })
        // All are checked first, so that nothing is built for a record that is deferred anyway.
        let unbuilt = (0..<program.members.count).filter { check(member: $0, &isDeferred) }
        for index in unbuilt {
            let cells = column(index)
            for row in places.indices where !isDeferred[row] && cells[row].kind == .raw {
                if let converted = convert(cells[row], to: program.layout(ofMember: index)) {
                    cells[row] = converted
                } else {
                    isDeferred[row] = true
                }
            }
        }
    }

    /// Reads the values whose Avro schemas are known. Returns for each row whether it has one; empty if no row can.
    private func readAvro(deferring isDeferred: inout [Bool]) -> [Bool] {
        guard program.isDeclaredAvro || !avroLayouts.isEmpty && program.layouts.isEmpty else {
            return []
        }
        let places = places
        let columns = (0..<program.members.count).map(column)
        var isAvro = [Bool](repeating: false, count: places.count)
        var scanners: [Int32: AvroScanner?] = [:]
        var last: (id: Int32, scanner: AvroScanner?)?
        for row in places.indices where !isDeferred[row] {
            // The value lies in a record of the block, and each read is within its length.
            guard let value = unsafe places[row].value.memory,
                unsafe value.count >= 5 && value[0] == 0
            else {
                isDeferred[row] = program.isDeclaredAvro
                continue
            }
            let id = unsafe value.loadUnaligned(fromByteOffset: 1, as: Int32.self).bigEndian
            if last?.id != id {
                let scanner =
                    scanners[id] ?? avroLayouts[id].flatMap { AvroScanner($0, for: program) }
                scanners[id] = .some(scanner)
                last = (id, scanner)
            }
            isAvro[row] = true
            let data = unsafe UnsafeRawBufferPointer(rebasing: value[5...])
            isDeferred[row] = unsafe last?.scanner?.scan(data, into: columns, row: row) != true
        }
        return isAvro
    }

    /// Defers the records in which a member does not have its declared type. Returns whether it has raw cells.
    private func check(member index: Int, _ isDeferred: inout [Bool]) -> Bool {
        let cells = column(index)
        let type = program.layout(ofMember: index)?.type
        let fitting = type.map(Self.fittingKind)
        let readsTimes =
            program.rules.isStrict && !program.isDeclaredAvro
            && (type == .date || type == .timestamp)
        let integers = type == .int ? Int64(Int32.min)...Int64(Int32.max) : .min ... .max
        var wasFound = false
        var hasRaw = false
        for row in isDeferred.indices where !isDeferred[row] {
            let cell = cells[row]
            if cell.kind == .missing {
                cells[row] = .null
                continue
            }
            wasFound = true
            // The cell lies in a record of the block.
            if cell.kind == .raw, case .decimal(let precision, let scale)? = type,
                let number = unsafe ColumnCell(
                    decimal: cell.memory, precision: precision, scale: scale)
            {
                cells[row] = number
                continue
            }
            if cell.kind == .raw { hasRaw = true }
            // `AvroScanner` leaves a nested value undecided only if its schema fits the declared type.
            guard let fitting, cell.kind != .raw, !cell.isNull, !cell.isUndecided else { continue }
            if cell.isInteger, fitting == .double {
                cells[row] = ColumnCell(double: Double(cell.integer))
            } else if cell.isInteger, fitting == .date, Int32(exactly: cell.integer) != nil {
                cells[row] = ColumnCell(days: cell.integer)
            } else if cell.isInteger, fitting == .timestamp, cell.integer.magnitude < 1 << 54 {
                cells[row] = ColumnCell(Instant(milliseconds: cell.integer))
            } else if readsTimes, cell.isText, let time = unsafe Instant(text: cell.memory),
                fitting == .timestamp || time.days != nil
            {
                cells[row] = fitting == .date ? ColumnCell(days: time.days ?? 0) : ColumnCell(time)
            } else if cell.kind != fitting || cell.isInteger && !integers.contains(cell.integer) {
                isDeferred[row] = true
            }
        }
        if wasFound { hasMember[index] = true }
        return hasRaw
    }

    /// The kind of cell that needs no conversion for a declared type.
    private static func fittingKind(_ type: SQLType) -> apus_cell_kind {
        switch type {
        case .string: .text
        case .int, .bigint: .integer
        case .double: .double
        case .boolean: .boolean
        case .date: .date
        case .timestamp: .timestamp
        default: .null
        }
    }

    /// Builds the value of a raw cell as the row evaluator does. nil if it is not readable or too large.
    private func convert(_ cell: ColumnCell, to layout: TypeLayout?) -> ColumnCell? {
        guard built.weight + Int(cell.count) < Self.mostBuiltBytes else { return nil }
        // The cell lies in a record of the block.
        let text = unsafe Bytes(copying: cell.memory)
        var reader = JSONColumns(for: text, allowsEntries: false)
        let value =
            if let layout { try? reader.whole(text, as: layout) } else {
                MemberScanner.value(at: 0..<text.count, in: text)
            }
        guard let value else { return nil }
        let converted = built.cell(for: value)
        return built.weight < Self.mostBuiltBytes ? converted : nil
    }

    /// Finds a member of structs. Until one has had it, the row evaluator gets those without it, for its warning.
    func readMember(
        _ wanted: ScannedMembers, of whole: CellColumn, at place: TextPlace?, on rows: [Int32],
        into target: CellColumn
    ) {
        var nested = [SQLRecordPlace.Part?](repeating: nil, count: places.count)
        var scanned: [Int] = []
        for row in rows.lazy.map(Int.init) {
            target[row] = whole[row].isNull ? .null : .undecided
            guard whole[row].kind == .nested else { continue }
            // The cell lies in a record of the block.
            nested[row] = unsafe SQLRecordPlace.Part(whole[row].memory)
            scanned.append(row)
        }
        wanted.scan(
            rows: nested.count, into: target, text: { nested[$0] },
            declined: { target[$0] = .undecided })
        if let place,
            scanned.contains(where: { !target[$0].isUndecided && target[$0].kind != .missing })
        {
            foundPlaces.insert(place)
        }
        let missing: ColumnCell = place.map(foundPlaces.contains) ?? true ? .null : .undecided
        for row in scanned {
            if target[row].kind == .missing { target[row] = missing }
            if target[row].kind == .raw {
                target[row] = convert(target[row], to: nil) ?? .undecided
            }
        }
    }
}

internal import ApusPrimitives
internal import CApusJSONMembers

/// Puts the members of records into columns. A record is deferred unless all its wanted members can be read.
extension ColumnBatch {
    /// Once a batch has built so much, further records that need building are deferred.
    private static let mostBuiltBytes = 4 << 20

    func readMembers() {
        let places = places
        var isDeferred = places.map { $0.value.isNull || $0.needsDecoding }
        defer { self.isDeferred = isDeferred }
        if program.members.count == 0 { return }
        program.members.scan(
            rows: places.count, into: column(0), text: { isDeferred[$0] ? nil : places[$0].value },
            declined: { isDeferred[$0] = true })
        for index in 0..<program.members.count {
            let cells = column(index)
            let layout = program.layouts.isEmpty ? nil : program.layouts[index]
            let fitting = layout.map { Self.fittingKind($0.type) }
            let integers =
                layout?.type == .int ? Int64(Int32.min)...Int64(Int32.max) : .min ... .max
            var wasFound = false
            for row in places.indices where !isDeferred[row] {
                let cell = cells[row]
                if cell.kind == .missing {
                    cells[row] = .null
                    continue
                }
                wasFound = true
                let isReady = fitting.map { cell.kind == $0 || cell.isNull } ?? (cell.kind != .raw)
                if isReady, !cell.isInteger || integers.contains(cell.integer) { continue }
                if let converted = convert(cell, to: layout) {
                    cells[row] = converted
                } else {
                    isDeferred[row] = true
                }
            }
            if wasFound { hasMember[index] = true }
        }
    }

    /// The kind of cell that needs no conversion for a declared type.
    private static func fittingKind(_ type: SQLType) -> apus_cell_kind {
        switch type {
        case .string: .text
        case .int, .bigint: .integer
        case .double: .double
        case .boolean: .boolean
        default: .null
        }
    }

    /// Builds a value as the row evaluator does. nil if it is not readable or too large.
    func convert(_ cell: ColumnCell, to layout: TypeLayout?) -> ColumnCell? {
        if cell.isInteger, layout?.type == .double {
            return ColumnCell(double: Double(cell.integer))
        }
        guard cell.kind == .raw, built.weight + Int(cell.count) < Self.mostBuiltBytes else {
            return nil
        }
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
        _ wanted: ScannedMembers, of whole: CellColumn, at place: TextPlace, into target: CellColumn
    ) {
        let isDeferred = isDeferred
        wanted.scan(
            rows: isDeferred.count, into: target,
            text: { row in
                target[row] = whole[row].isNull ? .null : .undecided
                guard !isDeferred[row], whole[row].kind == .nested else { return nil }
                // The cell lies in a record of the block.
                return unsafe SQLRecordPlace.Part(whole[row].memory)
            }, declined: { target[$0] = .undecided })
        let wasFound = isDeferred.indices.contains {
            !whole[$0].isNull && !target[$0].isUndecided && target[$0].kind != .missing
        }
        if wasFound { foundPlaces.insert(place) }
        let missing: ColumnCell = foundPlaces.contains(place) ? .null : .undecided
        for row in isDeferred.indices {
            if target[row].kind == .missing { target[row] = missing }
            if target[row].kind == .raw {
                target[row] = convert(target[row], to: nil) ?? .undecided
            }
        }
    }
}

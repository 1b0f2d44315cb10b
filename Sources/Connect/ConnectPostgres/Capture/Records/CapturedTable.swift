internal import ApusConnectData
internal import ApusPrimitives

/// A table as it was when its rows were written, as far as that is known.
struct CapturedShape {
    struct Column {
        let name: String
        let type: CapturedType
        /// Whether the old row of an update or a deletion has it.
        var isIdentity = false
        var isOptional = true
        var defaultExpression: String?
    }

    let name: CapturedName
    var columns: [Column]
    /// The names of the key's columns, in its order.
    var key: [String]
    var moneyDigits = 2
    /// The tables that it is a partition of.
    var ancestors: [String] = []
}

/// Turns the rows of one shape into keys and values. Used by one task.
///
/// The catalog may be newer than a row. So a required field becomes optional when a row has no value for it.
final class CapturedTable {
    /// A row's fields. The key is null if the table has none.
    struct Row {
        var key = ConnectValue.null
        var value = ConnectValue.null
        /// Why a field is null although its column is not.
        var problem: String?
    }

    private struct Field {
        let column: Int
        let name: String
        let codec: CaptureCodec
        let isIdentity: Bool
        var schema: ConnectSchema
        /// Whether it is an array whose schema allows no null element.
        var needsElements: Bool
    }

    let shape: CapturedShape
    let topic: String
    private(set) var keySchema: ConnectSchema?
    private(set) var envelopeSchema = ConnectSchema.string
    /// Those of the value come first, and then those that only the key has.
    private var fields: [Field] = []
    private var valueCount = 0
    /// Indices of `fields`.
    private var key: [Int] = []
    private let schemaName: String
    private let warnings: CaptureWarnings

    init(_ shape: CapturedShape, _ settings: CaptureSettings, _ warnings: CaptureWarnings) throws {
        self.shape = shape
        self.warnings = warnings
        topic = settings.topic(shape.name.schema, shape.name.table)
        schemaName = settings.format.schemaNames.adjusted(topic, keepsDots: true)
        var unknown: [String] = []
        for (index, column) in shape.columns.enumerated()
        where allows(column, settings) {
            if let codec = CaptureCodec(
                column.type, settings.format, moneyDigits: shape.moneyDigits)
            {
                fields.append(field(index, codec, settings))
            } else {
                unknown.append(
                    "\(column.name) (\(column.type.name)\(column.type.isArray ? "[]" : ""))")
            }
        }
        valueCount = fields.count
        for index in keyColumns(settings) {
            if !fields.contains(where: { $0.column == index }) {
                let codec = CaptureCodec(
                    shape.columns[index].type, settings.format, moneyDigits: shape.moneyDigits)
                fields.append(
                    field(index, codec ?? .text(.string, settings.format), settings))
                if !allows(shape.columns[index], settings) {
                    warn(
                        of: fields.count - 1,
                        "is excluded, but is in the records' keys; see message.key.columns")
                }
            }
            key += fields.firstIndex { $0.column == index }.map { [$0] } ?? []
        }
        guard fields.map(\.name).exactSet.count == fields.count else {
            throw ConnectError(
                .failure,
                "two columns of \(shape.name) get the same field name; set field.name.adjustment.mode=avro_unicode"
            )
        }
        if !unknown.isEmpty {
            let advice =
                settings.format.includesUnknownTypes ? "" : "; see include.unknown.datatypes"
            warnings.warn(
                "these columns of \(shape.name) are left out because of their types: "
                    + unknown.joined(separator: ", ") + advice)
        }
        if !(shape.name.schema + shape.name.table).unicodeScalars.allSatisfy(\.isASCII) {
            warnings.warn(
                "\(shape.name) is written to \(topic), as is any table whose name differs only in letters outside ASCII"
            )
        }
        buildSchemas()
    }

    /// The indices of the columns that it reads.
    var usedColumns: Set<Int> { Set(fields.map(\.column)) }

    /// Reads a row that is inserted, updated or copied.
    ///
    /// - Parameter old: the old row, or none. It may have the large values that the new one lacks.
    func row(_ cells: [CapturedCell], old: [CapturedCell] = []) throws -> Row {
        try row(cells) { index, problem in
            let column = fields[index].column
            if case .null = cells[column] { return .null }
            if column < old.count, case .text(let text) = old[column] {
                return read(text, index, &problem)
            }
            if key.contains(index) {
                problem =
                    "the server has not sent \(shape.columns[column].name), which is in its key; run ALTER TABLE \(shape.name.quoted) REPLICA IDENTITY FULL"
            }
            if fields[index].codec.placeholder.isNull {
                warn(
                    of: index,
                    "is null in updates that leave its large value unchanged; to get the value, run "
                        + "ALTER TABLE \(shape.name.quoted) REPLICA IDENTITY FULL")
            }
            return fields[index].codec.placeholder
        }
    }

    /// Reads an old row, which may have only the replica identity.
    func oldRow(_ cells: [CapturedCell]) throws -> Row {
        try row(cells) { index, _ in
            let field = fields[index]
            if !field.isIdentity, key.contains(index) {
                warn(
                    of: index,
                    "is in the key, but deletions lack it; run ALTER TABLE \(shape.name.quoted) REPLICA IDENTITY FULL"
                )
            }
            if field.isIdentity || field.schema.isOptional { return .null }
            return field.schema.parts.defaultValue ?? field.codec.zero
        }
    }

    /// Whether an update has changed the key, as far as its old row shows.
    func changesKey(from old: Row, to new: Row) -> Bool {
        guard case .structure(let before) = old.key, case .structure(let after) = new.key else {
            return false
        }
        return key.indices.contains {
            fields[key[$0]].isIdentity && !before[$0].isIdentical(to: after[$0])
        }
    }

    /// - Parameter missing: gives the value of a field whose cell has no text.
    private func row(_ cells: [CapturedCell], missing: (Int, inout String?) -> ConnectValue) throws
        -> Row
    {
        guard cells.count == shape.columns.count else {
            throw ConnectError(
                .failure,
                "a row of \(shape.name) has \(cells.count) columns instead of \(shape.columns.count)"
            )
        }
        var row = Row()
        var values: [ConnectValue] = []
        values.reserveCapacity(fields.count)
        for index in fields.indices {
            let value =
                if case .text(let text) = cells[fields[index].column] {
                    read(text, index, &row.problem)
                } else {
                    missing(index, &row.problem)
                }
            if value.isNull, row.problem == nil,
                !fields[index].schema.isOptional || hidesLoss(index, cells)
            {
                loosen(index) {
                    $0.isOptional = true
                    $0.defaultValue = nil
                }
            } else if fields[index].needsElements, case .array(let elements) = value,
                elements.contains(.null)
            {
                fields[index].needsElements = false
                loosen(index) { $0.element = $0.element?.with { $0.isOptional = true } }
            }
            values.append(value)
        }
        if !key.isEmpty { row.key = .structure(key.map { values[$0] }) }
        values.removeLast(values.count - valueCount)
        row.value = .structure(values)
        return row
    }

    /// Whether a converter would write the field's default for a value that the field cannot hold.
    private func hidesLoss(_ index: Int, _ cells: [CapturedCell]) -> Bool {
        guard case .text = cells[fields[index].column] else { return false }
        return fields[index].schema.parts.defaultValue != nil
    }

    private func read(_ text: Bytes, _ index: Int, _ problem: inout String?) -> ConnectValue {
        var loss: CaptureCodec.Loss?
        do {
            let value = try fields[index].codec.read(text, &loss)
            switch loss {
            case .dimensions?:
                warn(of: index, "has arrays of several dimensions, which are written as flat ones")
            case .value?:
                warn(
                    of: index,
                    "has values that its field cannot hold, such as NaN, which are written as null; another "
                        + "decimal.handling.mode or time.precision.mode keeps them")
            case nil: break
            }
            return value
        } catch {
            problem = "the column \(shape.columns[fields[index].column].name): \(error)"
            return .null
        }
    }

    private func warn(of index: Int, _ predicate: String) {
        warnings.warn(
            "the column \(shape.name).\(shape.columns[fields[index].column].name) \(predicate)")
    }

    // MARK: Schemas

    private func field(_ index: Int, _ codec: CaptureCodec, _ settings: CaptureSettings) -> Field {
        let column = shape.columns[index]
        let source = column.type.sourceParameters(column: column.name)
        let isDescribed =
            settings.describedColumns.matches("\(shape.name).\(column.name)")
            || settings.describedTypes.matches("\(shape.name).\(source[0].value)")
        let schema = codec.schema.with {
            if isDescribed { $0.parameters += source }
            $0.isOptional = column.isOptional
            $0.defaultValue = column.defaultExpression.flatMap(codec.defaultValue)
        }
        return Field(
            column: index, name: settings.format.fieldNames.adjusted(column.name, keepsDots: false),
            codec: codec,
            isIdentity: column.isIdentity, schema: schema,
            needsElements: schema.kind == .array && schema.element?.isOptional == false)
    }

    /// A column that is excluded in a partitioned table is excluded in its partitions.
    private func allows(_ column: CapturedShape.Column, _ settings: CaptureSettings) -> Bool {
        settings.columns.allows("\(shape.name).\(column.name)")
            && !shape.ancestors.contains {
                settings.columns.excluded.matches("\($0).\(column.name)")
            }
    }

    private func keyColumns(_ settings: CaptureSettings) -> [Int] {
        var chosen: [Int] = []
        for patterns in settings.keyPatterns(of: shape.name) {
            let matching = shape.columns.indices.filter { patterns.matches(shape.columns[$0].name) }
            if matching.isEmpty {
                warnings.warn("message.key.columns names a column that \(shape.name) does not have")
            }
            chosen += matching.filter { !chosen.contains($0) }
        }
        guard chosen.isEmpty else { return chosen }
        return shape.key.compactMap { name in
            shape.columns.firstIndex { $0.name.exact == name.exact }
        }
    }

    private func loosen(_ index: Int, _ change: (inout ConnectSchema.Parts) -> Void) {
        fields[index].schema = fields[index].schema.with(change)
        buildSchemas()
    }

    private func buildSchemas() {
        let all = fields.map { ConnectSchema.Field($0.name, $0.schema) }
        let keyFields = key.map { index in
            let plain = fields[index].codec.schema.parts.parameters
            return ConnectSchema.Field(
                fields[index].name, fields[index].schema.with { $0.parameters = plain })
        }
        keySchema =
            key.isEmpty
            ? nil
            : ConnectSchema(.structure, name: schemaName + ".Key", fields: keyFields)
        let value = ConnectSchema(
            .structure, isOptional: true, name: schemaName + ".Value",
            fields: Array(all.prefix(valueCount)))
        envelopeSchema = CaptureSchemas.envelope(schemaName + ".Envelope", of: value)
    }
}

internal import ApusConnectData
internal import ApusPrimitives

/// Turns the rows of one shape into keys and values. Used by one task.
///
/// The catalog may be newer than a row. So a required field becomes optional when a row has no value for it.
final class CapturedTable {
    /// A row's fields. The key is null if the table has none.
    struct Row {
        var key = ConnectValue.null
        var value = ConnectValue.null
        /// Why a field does not have its column's value.
        var problem: String?
        /// Whether it is an old row with nulls for required columns, and so needs `partialEnvelopeSchema`.
        var isPartial = false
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
    private(set) var partialEnvelopeSchema = ConnectSchema.string
    /// Those of the value come first, and then those that only the key has.
    private var fields: [Field] = []
    private var valueCount = 0
    /// Indices of `fields`.
    private var key: [Int] = []
    private let schemaName: String
    private let warnings: CaptureWarnings
    private let format: CaptureFormat
    /// The tables whose settings for columns apply: itself, or the chosen ones that it inherits from.
    private let owners: [String]

    init(_ shape: CapturedShape, _ settings: CaptureSettings, _ warnings: CaptureWarnings) throws {
        self.shape = shape
        self.warnings = warnings
        format = settings.format
        owners = ["\(shape.name)"] + (settings.chooses(shape.name) ? [] : shape.ancestors)
        topic = settings.topic(shape.name.schema, shape.name.table)
        schemaName = settings.format.schemaNames.adjusted(topic, keepsDots: true)
        var unknown: [String] = []
        let keyColumns = findKey(settings)
        // It is optional, because registries and sinks refuse a new required field, and the topic may have lacked it.
        let spelled = format.spellsUnknownTypes ? CaptureCodec.text(.optionalString, format) : nil
        for (index, column) in shape.columns.enumerated()
        where allows(column, settings) && (!column.isHidden || keyColumns.contains(index)) {
            if let codec = CaptureCodec(column.type, format, moneyDigits: shape.moneyDigits)
                ?? spelled
            {
                fields.append(field(index, codec, settings, isKey: keyColumns.contains(index)))
            } else {
                unknown.append(
                    "\(column.name) (\(column.type.name)\(column.type.isArray ? "[]" : ""))")
            }
        }
        valueCount = fields.count
        for index in keyColumns {
            if !fields.contains(where: { $0.column == index }) {
                let codec = CaptureCodec(
                    shape.columns[index].type, settings.format, moneyDigits: shape.moneyDigits)
                fields.append(
                    field(index, codec ?? .text(.string, settings.format), settings, isKey: true))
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
            } else if fields[index].codec.placeholder.isNull {
                noteLoss(
                    in: index,
                    "is missing from an update that leaves its large value unchanged; \(fullIdentityAdvice)",
                    &problem)
            }
            return fields[index].codec.placeholder
        }
    }

    /// Reads an old row, which may have only the replica identity.
    func oldRow(_ cells: [CapturedCell]) throws -> Row {
        var unsent: [Int] = []
        var old = try row(cells) { index, problem in
            let field = fields[index]
            if field.isIdentity { return .null }
            let isKey = key.contains(index)
            if isKey {
                noteLoss(
                    in: index, "is in the key, but an old row lacks it; \(fullIdentityAdvice)",
                    &problem)
            }
            if field.schema.isOptional { return .null }
            if !isKey, !format.fillsRequiredFields { unsent.append(index) }
            return field.schema.parts.defaultValue ?? field.codec.zero
        }
        if !unsent.isEmpty, case .structure(var values) = old.value {
            for index in unsent { values[index] = .null }
            old.value = .structure(values)
            old.isPartial = true
        }
        return old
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
            if let loss { noteLoss(in: index, loss.rawValue, &problem) }
            return value
        } catch {
            problem = "the column \(shape.columns[fields[index].column].name): \(error)"
            return .null
        }
    }

    private var fullIdentityAdvice: String {
        "for later changes to have it, run ALTER TABLE \(shape.name.quoted) REPLICA IDENTITY FULL"
    }

    /// Makes the row a bad record, unless stand-ins are allowed.
    private func noteLoss(in index: Int, _ predicate: String, _ problem: inout String?) {
        if format.allowsStandIns { return warn(of: index, predicate) }
        problem =
            "the column \(shape.columns[fields[index].column].name) \(predicate); stand.ins.enabled=true writes "
            + "what Debezium writes in its place"
    }

    private func warn(of index: Int, _ predicate: String) {
        warnings.warn(
            "the column \(shape.name).\(shape.columns[fields[index].column].name) \(predicate)")
    }

    // MARK: Schemas

    private func field(
        _ index: Int, _ codec: CaptureCodec, _ settings: CaptureSettings, isKey: Bool
    ) -> Field {
        let column = shape.columns[index]
        let source = column.type.sourceParameters(column: column.name)
        let isDescribed =
            settings.describedColumns.matches("\(shape.name).\(column.name)")
            || settings.describedTypes.matches("\(shape.name).\(source[0].value)")
        // A key always has its own value. Its schema stays Debezium's, because its bytes choose the partition.
        let needsDefault =
            format.fillsRequiredFields && !column.isOptional && column.existingValue == nil
        let takesStandIn = isKey || format.allowsStandIns || needsDefault
        let computed = takesStandIn ? codec.computedDefault : column.existingValue
        let schema = codec.schema.with {
            if isDescribed { $0.parameters += source }
            $0.isOptional = column.isOptional || codec.schema.isOptional && !isKey
            $0.defaultValue = column.defaultExpression.flatMap {
                codec.defaultValue(of: $0, computed: computed, allowsLoss: takesStandIn)
            }
            if !isKey, let existing = column.existingValue {
                $0.parameters.append(
                    codec.json(of: existing).map { .init("__apus.existing.value", $0) }
                        ?? .init("__apus.existing.text", existing))
            }
        }
        return Field(
            column: index, name: settings.format.fieldNames.adjusted(column.name, keepsDots: false),
            codec: codec,
            isIdentity: column.isIdentity, schema: schema,
            needsElements: schema.kind == .array && schema.element?.isOptional == false)
    }

    /// A column that is excluded in a table is excluded in its partitions, and in the tables that inherit from it.
    private func allows(_ column: CapturedShape.Column, _ settings: CaptureSettings) -> Bool {
        owners.contains { settings.columns.allows("\($0).\(column.name)") }
            && !(owners + shape.ancestors).contains {
                settings.columns.excluded.matches("\($0).\(column.name)")
            }
    }

    private func findKey(_ settings: CaptureSettings) -> [Int] {
        var chosen: [Int] = []
        for patterns in owners.flatMap(settings.keyPatterns) {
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
        let partial = value.with { parts in
            for index in 0..<valueCount where !fields[index].isIdentity && !key.contains(index) {
                parts.fields[index].schema = fields[index].schema.with {
                    if !$0.isOptional { $0.defaultValue = nil }
                    $0.isOptional = true
                }
            }
        }
        partialEnvelopeSchema = CaptureSchemas.envelope(schemaName + ".Envelope", of: partial)
    }
}

internal import ApusConnectData

extension SinkColumn {
    /// A type that holds both the column's values and those of a field. It is nil if there is none but the column's own.
    ///
    /// - Parameter isCaptured: whether the field is a column of another database. Its text is then known to be valid, so
    ///   a column that refuses it has the wrong type.
    func widened(for schema: ConnectSchema, isCaptured: Bool) -> String? {
        if isDomain || isGenerated { return nil }
        let element = isArray && schema.kind == .array ? schema.element : nil
        let scalar = element ?? schema
        let isText = isCaptured && scalar.kind == .string && SinkType(scalar) == .plain
        let losesArray = isArray && element == nil
        guard isText || !losesArray, let type = isText ? "text" : widened(scalar: scalar),
            type != typeName || modifier >= 0 || losesArray
        else { return nil }
        return type + (element == nil ? "" : "[]")
    }

    private func widened(scalar schema: ConnectSchema) -> String? {
        let wanted = SinkColumn(declared: SinkType.column(for: schema, isDebezium: false))
        switch (typeName, wanted.typeName) {
        case _ where wanted.isArray: return nil
        case ("varchar", _), ("bpchar", _), ("name", _), ("char", _): return "text"
        case ("int2", "integer"), ("bool", "integer"): return "int4"
        case ("int2", "bigint"), ("int4", "bigint"): return "int8"
        case ("int2", "double precision"), ("int4", "double precision"),
            ("float4", "double precision"):
            return "float8"
        case (_, "smallint"), (_, "integer"), (_, "bigint"), (_, "real"), (_, "double precision"),
            (_, "numeric"):
            return kind == .number || kind == .integer && typeName != "oid" ? "numeric" : nil
        case ("date", "timestamp"), ("timestamp", "timestamp"), ("date", "timestamptz"),
            ("timestamp", "timestamptz"), ("time", "time"), ("time", "timetz"),
            ("time", "interval"):
            return wanted.typeName
        case ("timestamptz", "timestamp"), ("timestamptz", "timestamptz"), ("timetz", "time"),
            ("timetz", "timetz"), ("interval", "interval"):
            return typeName
        case ("bit", "bit") where wanted.modifier > modifier: return "bit(\(wanted.modifier))"
        case ("bit", "bit"), ("bit", "varbit"), ("varbit", "bit"), ("varbit", "varbit"):
            return "varbit"
        default: return nil
        }
    }
}

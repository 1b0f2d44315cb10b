package import ApusJSONText
package import ApusPrimitives

/// Writes values as Kafka's `JsonConverter` writes a payload.
package struct JSONEncoding: Sendable {
    /// Whether a decimal is a number. Otherwise it is Base64 of its unscaled integer.
    package var writesDecimalsAsNumbers = false
    package var replacesNullWithDefault = true

    package init() {}

    package func bytes(of datum: ConnectDatum) throws(ConnectError) -> Bytes {
        var writer = JSONWriter()
        try write(datum.value, as: datum.schema, into: &writer)
        return writer.finish()
    }

    /// After an error the writer is of no use.
    package func write(
        _ value: ConnectValue, as schema: ConnectSchema?, into writer: inout JSONWriter
    )
        throws(ConnectError)
    {
        switch value {
        case .null:
            if replacesNullWithDefault, let preset = schema?.parts.defaultValue, !preset.isNull {
                return try write(preset, as: schema, into: &writer)
            }
            guard schema?.isOptional != false else {
                throw ConnectError(.record, "the value is null, but its schema is not optional")
            }
            writer.writeNull()
        case .boolean(let flag): writer.write(flag)
        case .integer(let number): writer.write(number)
        case .float(let number): write(Double("\(number)") ?? Double(number), into: &writer)
        case .double(let number): write(number, into: &writer)
        case .string(let text): writer.write(text)
        case .bytes(let bytes):
            guard writesDecimalsAsNumbers, schema?.logical == .decimal else {
                return writer.write(base64: bytes)
            }
            guard let number = ConnectDatum(schema, value).decimal else {
                throw ConnectError(.record, "a decimal is empty or too long, or has no valid scale")
            }
            writer.write(number: number.description)
        case .array(let elements):
            writer.beginArray()
            for element in elements { try write(element, as: schema?.element, into: &writer) }
            writer.endArray()
        case .map(let entries): try write(entries, as: schema, into: &writer)
        case .structure(let values):
            guard let fields = schema?.fields, fields.count == values.count else {
                throw ConnectError(.record, "a struct does not fit its schema")
            }
            writer.beginObject()
            for index in values.indices {
                writer.name(fields[index].name)
                do { try write(values[index], as: fields[index].schema, into: &writer) } catch {
                    throw error.within(field: fields[index].name)
                }
            }
            writer.endObject()
        }
    }

    private func write(_ number: Double, into writer: inout JSONWriter) {
        let text = ConnectDatum.javaText(of: number)
        if number.isFinite { writer.write(number: text) } else { writer.write(text) }
    }

    /// A map with other keys than strings is an array of pairs.
    private func write(
        _ entries: [ConnectEntry], as schema: ConnectSchema?, into writer: inout JSONWriter
    )
        throws(ConnectError)
    {
        let key = schema?.parts.key
        if key.map({ $0.kind == .string }) ?? entries.allSatisfy({ $0.key.text != nil }) {
            writer.beginObject()
            for entry in entries {
                writer.name(entry.key.text ?? "null")
                try write(entry.value, as: schema?.element, into: &writer)
            }
            return writer.endObject()
        }
        writer.beginArray()
        for entry in entries {
            writer.beginArray()
            try write(entry.key, as: key, into: &writer)
            try write(entry.value, as: schema?.element, into: &writer)
            writer.endArray()
        }
        writer.endArray()
    }
}

extension ConnectError {
    /// The same error, with the field in which it has occurred.
    package func within(field: String) -> ConnectError {
        ConnectError(kind, "\(field.prefix(100)): \(description)")
    }
}

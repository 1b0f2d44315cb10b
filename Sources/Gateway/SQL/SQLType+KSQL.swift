internal import ApusJSONText
internal import ApusSQL

/// Types as ksqlDB writes them in its responses.
extension SQLType {
    var ksqlName: String {
        switch self {
        case .int: "INTEGER"
        case .array(let element): "ARRAY<\(element.ksqlName)>"
        case .map(let value): "MAP<STRING, \(value.ksqlName)>"
        case .structure(let fields): "STRUCT<\(fields.map(\.ksqlText).joined(separator: ", "))>"
        default: description
        }
    }

    var ksqlSchema: JSONValue {
        var schema: JSONMembers = [
            "type": .string(String(ksqlName.prefix(while: \.isLetter))), "fields": .null,
            "memberSchema": .null,
        ]
        switch self {
        case .array(let member), .map(let member): schema["memberSchema"] = member.ksqlSchema
        case .structure(let fields):
            schema["fields"] = .array(
                fields.map { ["name": .string($0.name), "schema": $0.type.ksqlSchema] })
        case .decimal(let precision, let scale):
            schema["parameters"] = ["precision": .integer(precision), "scale": .integer(scale)]
        default: break
        }
        return .object(schema)
    }
}

extension SQLField {
    var ksqlText: String { "`\(name.replacing("`", with: "``"))` \(type.ksqlName)" }
}

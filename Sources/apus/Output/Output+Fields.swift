internal import ApusJSONText
internal import ApusPrimitives

extension Output {
    func writeJSON(fieldsOf value: Any) { writeJSON { $0.write(fieldsOf: value) } }
}

extension JSONWriter {
    /// A value with all of its fields: for structures of Kafka's, which are many, and of which few are shown
    /// at a time.
    mutating func write(fieldsOf value: Any) {
        switch value {
        case let value as Bool: return write(value)
        case let value as any BinaryInteger: return write(Int64(clamping: value))
        case let value as String: return write(value)
        case let value as UUID128: return write("\(value)")
        case let value as Bytes: return write(content: value)
        default: break
        }
        let mirror = Mirror(reflecting: value)
        switch mirror.displayStyle {
        case .optional:
            guard let content = mirror.children.first else { return writeNull() }
            write(fieldsOf: content.value)
        case .collection:
            array { for element in mirror.children { $0.write(fieldsOf: element.value) } }
        default:
            // An id is the number in it.
            if let only = mirror.children.first, mirror.children.count == 1,
                only.label == "rawValue"
            {
                return write(fieldsOf: only.value)
            }
            object { json in
                for field in mirror.children {
                    // Tags that are not defined; there are hardly ever any.
                    guard let name = field.label, name != "unknownTaggedFields" else { continue }
                    json.name(name)
                    json.write(fieldsOf: field.value)
                }
            }
        }
    }
}

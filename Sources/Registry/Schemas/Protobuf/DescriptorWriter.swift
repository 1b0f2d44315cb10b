/// Writes a linked file as a `FileDescriptorProto`, as `protoc` does for generated code.
struct DescriptorWriter {
    private let isProto3: Bool

    static func bytes(of file: ProtoFile) -> [UInt8] {
        let writer = DescriptorWriter(isProto3: file.isProto3)
        // A schema has no file name. Clients expect this one.
        var data = named("default")
        if !file.package.isEmpty { data.append(field: 2, text: file.package) }
        let imports = file.imports.filter { $0.kind != .option }
        for item in imports { data.append(field: 3, text: item.path) }
        for message in file.messages { data.append(field: 4, writer.bytes(of: message)) }
        for item in file.enums { data.append(field: 5, bytes(of: item)) }
        for service in file.services { data.append(field: 6, bytes(of: service)) }
        for field in file.extensions { data.append(field: 7, writer.bytes(of: field)) }
        data.append(field: 8, options: file.options)
        for (index, item) in imports.enumerated() where item.kind != .plain {
            data.append(field: item.kind == .public ? 10 : 11, integer: index)
        }
        if file.isProto3 { data.append(field: 12, text: "proto3") }
        if file.edition.hasFeatures {
            data.append(field: 12, text: "editions")
            data.append(field: 14, integer: file.edition.rawValue)
        }
        for item in file.imports where item.kind == .option {
            data.append(field: 15, text: item.path)
        }
        return data
    }

    private static func named(_ name: String) -> [UInt8] {
        var data: [UInt8] = []
        data.append(field: 1, text: name)
        return data
    }

    /// - Parameter excess: 1 if the range's end lies outside it.
    private static func bytes(of range: ClosedRange<Int32>, excess: Int) -> [UInt8] {
        var data: [UInt8] = []
        data.append(field: 1, integer: range.lowerBound)
        data.append(field: 2, integer: Int(range.upperBound) + excess)
        return data
    }

    private func bytes(of message: ProtoMessage) -> [UInt8] {
        var data = Self.named(message.name)
        var oneofs = message.oneofs
        var taken = Set(message.fields.map(\.name) + oneofs.map(\.name))
        for var field in message.fields {
            if isProto3, field.label == .optional {
                var name = field.name.hasPrefix("_") ? field.name : "_\(field.name)"
                while !taken.insert(name).inserted { name = "X\(name)" }
                field.oneof = oneofs.count
                oneofs.append(.init(name: name))
            }
            data.append(field: 2, bytes(of: field))
        }
        for nested in message.messages { data.append(field: 3, bytes(of: nested)) }
        for item in message.enums { data.append(field: 4, Self.bytes(of: item)) }
        for range in message.extensionRanges {
            var content = Self.bytes(of: range.numbers, excess: 1)
            content.append(field: 3, options: range.options)
            data.append(field: 5, content)
        }
        for field in message.extensions { data.append(field: 6, bytes(of: field)) }
        data.append(field: 7, options: message.options)
        for oneof in oneofs {
            var content = Self.named(oneof.name)
            content.append(field: 2, options: oneof.options)
            data.append(field: 8, content)
        }
        for range in message.reserved.numbers {
            data.append(field: 9, Self.bytes(of: range, excess: 1))
        }
        for name in message.reserved.names { data.append(field: 10, text: name) }
        if let value = message.visibility { data.append(field: 11, integer: value.rawValue) }
        return data
    }

    private func bytes(of field: ProtoField) -> [UInt8] {
        var data = Self.named(field.name)
        if let extendee = field.extendee { data.append(field: 2, text: ".\(extendee.full)") }
        data.append(field: 3, integer: field.number)
        data.append(
            field: 4, integer: field.label == .repeated ? 3 : field.label == .required ? 2 : 1)
        if case .scalar(let scalar) = field.kind {
            data.append(field: 5, integer: ProtobufScalar.numbered.firstIndex(of: scalar) ?? 0)
        } else {
            data.append(
                field: 5, integer: field.kind == .group ? 10 : field.kind == .message ? 11 : 14)
            data.append(field: 6, text: ".\(field.type.full)")
        }
        if case .text(let text) = field.defaultValue {
            let isBytes = field.kind == .scalar(.bytes)
            data.append(
                field: 7, isBytes ? ProtoPrinter.escaped(text, keepingUnicode: false) : text)
        } else if let word = field.defaultValue?.word {
            data.append(field: 7, text: word)
        }
        data.append(field: 8, options: field.options)
        if let oneof = field.oneof { data.append(field: 9, integer: oneof) }
        if let name = field.jsonName { data.append(field: 10, text: name) }
        if isProto3, field.label == .optional { data.append(field: 17, integer: 1) }
        return data
    }

    private static func bytes(of enumeration: ProtoEnum) -> [UInt8] {
        var data = named(enumeration.name)
        for value in enumeration.values {
            var content = named(value.name)
            content.append(field: 2, integer: value.number)
            content.append(field: 3, options: value.options)
            data.append(field: 2, content)
        }
        data.append(field: 3, options: enumeration.options)
        for range in enumeration.reserved.numbers {
            data.append(field: 4, bytes(of: range, excess: 0))
        }
        for name in enumeration.reserved.names { data.append(field: 5, text: name) }
        if let value = enumeration.visibility { data.append(field: 6, integer: value.rawValue) }
        return data
    }

    private static func bytes(of service: ProtoService) -> [UInt8] {
        var data = named(service.name)
        for method in service.methods {
            var content = named(method.name)
            content.append(field: 2, text: ".\(method.input.full)")
            content.append(field: 3, text: ".\(method.output.full)")
            content.append(field: 4, options: method.options)
            if method.isInputStream { content.append(field: 5, integer: 1) }
            if method.isOutputStream { content.append(field: 6, integer: 1) }
            data.append(field: 2, content)
        }
        data.append(field: 3, options: service.options)
        return data
    }
}

extension [UInt8] {
    fileprivate mutating func append(field number: Int32, options: ProtoOptions) {
        if !options.encoded.isEmpty { append(field: number, options.encoded) }
    }
}

/// The types that a function takes and gives, for declared columns.
struct Signature: Sendable {
    /// Each argument is converted to its parameter. The last parameter also stands for any further ones.
    typealias Types = (parameters: [SQLType], result: SQLType)

    /// Gets the arguments' types, with nil for a bare NULL. A failure's reason says what the function takes.
    let resolve: @Sendable ([SQLType?]) throws(Failure) -> Types

    static func of(_ parameters: SQLType..., gives result: SQLType) -> Signature {
        Signature { _ in (parameters, result) }
    }

    /// The arguments and the result have one type.
    static let alike = Signature { types throws(Failure) in
        let type = try common(types)
        return ([type], type)
    }

    /// - Parameter rule: gets STRING or BYTES.
    static func ofText(_ rule: @escaping @Sendable (SQLType) -> Types) -> Signature {
        Signature { types throws(Failure) in
            guard types.contains(.bytes) else { return rule(.string) }
            if types.contains(.string) { throw Failure("either strings or bytes") }
            return rule(.bytes)
        }
    }

    /// - Parameter rule: gets the type of the first argument's elements.
    static func ofArray(_ rule: @escaping @Sendable (SQLType) throws(Failure) -> Types) -> Signature
    {
        Signature { types throws(Failure) in try rule(element(of: types[0])) }
    }

    /// Any number, and then integers.
    static func ofNumber(_ result: @escaping @Sendable (SQLType, _ arguments: Int) -> SQLType)
        -> Signature
    {
        Signature { types throws(Failure) in
            guard let type = types[0], type.isNumber else { throw Failure("a number") }
            return ([type, .int], result(type, types.count))
        }
    }

    static func element(of type: SQLType?) throws(Failure) -> SQLType {
        guard case .array(let element)? = type else { throw Failure("an array") }
        return element
    }

    static func common(_ types: [SQLType?]) throws(Failure) -> SQLType {
        guard let type = SQLType.common(types.compactMap { $0 }) else {
            throw Failure("values of one type")
        }
        return type
    }
}

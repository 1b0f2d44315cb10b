extension RowFunction {
    /// Checks arguments of declared types, and converts them. Returns the types of its columns.
    mutating func check(_ arguments: inout [TypedExpression], at place: TextPlace) throws(SQLError)
        -> [SQLType]
    {
        var types: [SQLType] = []
        for (index, call) in calls.enumerated() {
            let first = arguments[call.arguments.lowerBound]
            switch (call.kind, first.type) {
            case (.values(let width), _):
                for column in 0..<width {
                    let indexes = Array(stride(from: column, to: arguments.count, by: width))
                    types.append(
                        try Self.unify(&arguments, at: indexes, "a column of VALUES", place))
                }
            case (.series, let type) where type?.isNumber == true:
                let role = "the arguments of GENERATE_SERIES"
                types.append(try Self.unify(&arguments, at: Array(call.arguments), role, place))
            case (.series, _) where call.arguments.count == 3: types.append(.timestamp)
            case (.unnest, .array(var element)?):
                while case .array(let inner) = element { element = inner }
                types.append(element)
            case (.elements(let asText), .array(let element)?):
                types.append(asText ? .string : element)
            case (.entries(_, let asText), .map(let value)?):
                types += [.string, asText ? .string : value]
            case (.keys, .map?), (.keys, .structure?), (.keys, .string?), (.elements, .string?),
                (.entries, .string?), (.entries, .structure?):
                calls[index].givesJSON = true
                types += Array(repeating: .string, count: call.width)
            default:
                throw SQLError(
                    "\(call.name) does not take the type \(first.typeName) here", at: first.place)
            }
        }
        return types + (hasOrdinality ? [.bigint] : [])
    }

    /// Converts the values at these indexes to their common type, and returns that.
    static func unify(
        _ values: inout [TypedExpression], at indexes: [Int], _ role: String, _ place: TextPlace
    ) throws(SQLError) -> SQLType {
        let chosen = indexes.map { values[$0] }
        if chosen.allSatisfy({ $0.type == nil }) { return .string }
        let type = try Typer.commonType(of: chosen, role, adaptsLiterals: false, at: place)
        for index in indexes {
            values[index] = TypedExpression(
                expression: try values[index].converted(to: type), type: type)
        }
        return type
    }
}

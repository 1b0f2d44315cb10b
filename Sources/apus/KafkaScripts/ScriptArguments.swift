internal import ApusArguments

/// What a script is to do. Each case is an option, and exactly one must be given.
protocol ScriptAction: CaseIterable, RawRepresentable<String> {}

extension ScriptAction {
    static var options: [Option] { allCases.map { Option($0.option) } }

    var option: String { "--" + rawValue }

    init(_ options: Options) throws(UsageError) {
        let given = Self.allCases.filter { options.has($0.option) }
        guard let action = given.first, given.count == 1 else {
            let all = Self.allCases.map(\.option).joined(separator: ", ")
            throw UsageError(reason: "give exactly one of \(all)")
        }
        self = action
    }
}

extension ArraySlice<String> {
    /// Replaces each use of an option and its value by one argument. Kafka's scripts have options
    /// whose value may be left out, which `Options` does not know.
    func rewriting(_ option: String, _ replacement: (_ value: String?) -> String) -> Self {
        var (rest, result) = (self, Self())
        while let argument = rest.popFirst() {
            let (name, attached) = Option.split(argument)
            guard name == option else {
                result.append(argument)
                continue
            }
            let hasNext = rest.first?.hasPrefix("-") == false
            result.append(replacement(attached ?? (hasNext ? rest.popFirst() : nil)))
        }
        return result
    }
}

extension StringProtocol {
    /// Without the blanks around it, which Kafka's scripts drop from most values.
    var withoutBlanks: String {
        var text = String(drop(while: \.isWhitespace))
        while text.last?.isWhitespace == true { text.removeLast() }
        return text
    }
}

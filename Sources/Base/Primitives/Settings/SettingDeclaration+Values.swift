extension SettingDeclaration {
    /// A setting's type. The raw value is DescribeConfigs' type code.
    package enum Kind: Int8, Sendable {
        case boolean = 1
        case string = 2
        case int = 3
        case short = 4
        case long = 5
        case double = 6
        case list = 7
        case password = 9

        package var name: String {
            switch self {
            case .boolean: "boolean"
            case .string: "string"
            case .int: "int"
            case .short: "short"
            case .long: "long"
            case .double: "double"
            case .list: "list"
            case .password: "password"
            }
        }

        /// The whole numbers of the type, or nil where it has none.
        package var wholeNumbers: ClosedRange<Int64>? {
            switch self {
            case .short: Int64(Int16.min)...Int64(Int16.max)
            case .int: Int64(Int32.min)...Int64(Int32.max)
            case .long: Int64.min...Int64.max
            case .boolean, .string, .double, .list, .password: nil
            }
        }

        package func problem(with text: String) -> String? {
            let trimmed = ConfigurationText.trim(text)
            if let range = wholeNumbers {
                if let number = Int64(trimmed), range.contains(number) { return nil }
                return
                    "is not a whole number from \(range.lowerBound) to \(range.upperBound)"
            }
            switch self {
            case .boolean:
                return ConfigurationText.boolean(trimmed) == nil ? "is neither true nor false" : nil
            case .double:
                guard let number = Double(trimmed), number.isFinite else {
                    return "is not a number"
                }
                return nil
            case .int, .short, .long, .string, .list, .password:
                return nil
            }
        }
    }

    /// The values a setting takes, beyond what its type says.
    package enum Limit: Sendable {
        case any
        case atLeast(Int64)
        case between(Int64, Int64)
        /// The range, or one value outside it that means something of its own.
        case betweenOr(Int64, Int64, Int64)
        case fraction
        case oneOf([String])
        /// The same in any letter case.
        case oneOfAnyCase([String])
        /// Of a list: each element is one of these.
        case elements([String])
        /// What `admits` accepts, which gets the value as it is written.
        case form(String, admits: @Sendable (String) -> Bool)

        package init(_ range: ClosedRange<Int>) {
            let least = Int64(range.lowerBound)
            self =
                range.upperBound == .max
                ? .atLeast(least) : .between(least, Int64(range.upperBound))
        }

        /// For people; nil where everything goes.
        package var description: String? {
            switch self {
            case .any: nil
            case .atLeast(let least): "at least \(least)"
            case .between(let least, let most): "\(least) to \(most)"
            case .betweenOr(let least, let most, let other): "\(least) to \(most), or \(other)"
            case .fraction: "0 to 1"
            case .oneOf(let values): "one of \(values.joined(separator: ", "))"
            case .oneOfAnyCase(let values): "one of \(values.joined(separator: ", ")) (any case)"
            case .elements(let values): "any of \(values.joined(separator: ", "))"
            case .form(let description, _): description
            }
        }

        /// `text` has already passed as the setting's kind.
        package func problem(with text: String, kind: Kind) -> String? {
            let trimmed = ConfigurationText.trim(text)
            let number = Int64(trimmed) ?? 0
            let good: Bool
            switch self {
            case .any: good = true
            case .atLeast(let least): good = number >= least
            case .between(let least, let most): good = (least...most).contains(number)
            case .betweenOr(let least, let most, let other):
                good = (least...most).contains(number) || number == other
            case .fraction: good = (0...1).contains(Double(trimmed) ?? -1)
            case .oneOf(let values): good = values.contains(trimmed)
            case .oneOfAnyCase(let values):
                good = values.contains { $0.lowercased() == trimmed.lowercased() }
            case .elements(let values):
                good = ConfigurationText.list(text).allSatisfy(values.contains)
            case .form(_, let admits): good = admits(text)
            }
            return good ? nil : "is not allowed: \(description ?? "")"
        }
    }
}

/// Bounds what expressions do for one row: the bytes that they make, whether or not they keep them, and the steps
/// that they take to read their operands. A step is about the comparison of two bytes. For one thread.
final class WorkBudget {
    static let mostBytes = 64 << 20
    static var failure: Failure {
        Failure("the expressions make more than \(mostBytes >> 20) MiB for one row")
    }

    private static let mostSteps = 1 << 28

    private var spent = 0
    private var steps = 0

    func beginRow() { (spent, steps) = (0, 0) }

    /// Call it before the work, so that what fails has paid too.
    func take(steps count: Int) throws(Failure) {
        steps += min(count, Self.mostSteps + 1)
        if steps > Self.mostSteps { throw Failure("the expressions do too much work for one row") }
    }

    /// Charges for the worst case, which is the product of the lengths.
    func search(_ text: SQLValue, for sought: SQLValue) throws(Failure) {
        func length(_ value: SQLValue) -> Int {
            if case .bytes(let bytes) = value { bytes.count } else { value.string?.utf8.count ?? 0 }
        }
        try SQLValue.requireShortSearch(length(text), length(sought))
        try take(steps: max(length(text), 1) * length(sought))
    }

    /// Charges for the value of an operand.
    func reading(_ evaluate: @escaping Evaluate, cost: @escaping (SQLValue) -> Int) -> Evaluate {
        { [self] row throws(Failure) in
            try take(steps: 0)
            let value = try evaluate(row)
            try take(steps: cost(value))
            return value
        }
    }

    func charging(_ evaluate: @escaping Evaluate) -> Evaluate {
        { [self] row throws(Failure) in
            if spent > Self.mostBytes { throw Self.failure }
            let value = try evaluate(row)
            spent += value.weight
            if spent > Self.mostBytes { throw Self.failure }
            return value
        }
    }
}

extension Expression.Kind {
    /// Whether its value may be large and costly to make.
    var isCharged: Bool {
        switch self {
        case .call, .typedCall, .concatenate: true
        case .coercion(let target):
            target.resultType(for: nil) == .string || target.resultType(for: nil).isNested
        case .cast(let type), .convert(_, let type), .typedArithmetic(_, let type):
            type == .string || type == .bytes || type.isNested
        default: false
        }
    }
}

extension Expression {
    /// The steps that it takes to read an operand; nil if the statement's length bounds them.
    var readingCost: ((SQLValue) -> Int)? {
        switch kind {
        case .call(let name), .typedCall(let name, _):
            guard let rate = Function.stepsPerByte(of: name) else { return nil }
            // Functions of text convert bytes first.
            return { if case .bytes = $0 { 32 * $0.weight } else { rate * $0.weight } }
        case .convert(let type, _) where type != .string && type != .bytes && !type.isNested:
            return nil
        case .cast, .coercion, .convert, .concatenate, .subquery: return { 4 * $0.weight }
        case .array, .structure, .typedArithmetic(_, .string): return \.weight
        // Each key is compared with those before it.
        case .map: return { [count = operands.count] in $0.weight * (1 + count / 16) }
        case .comparison, .between, .isIn, .isDistinct, .choice(hasSubject: true):
            return operands.count { $0.literal == nil } > 1 ? { $0.weight } : nil
        case .member, .element:
            return { if case .object(let members) = $0 { 4 * members.count } else { 0 } }
        default: return nil
        }
    }
}

extension Function {
    /// Those that search their first argument for their second.
    static let searching: Set = [
        "INSTR", "REPLACE", "SPLIT", "SPLIT_PART", "STRING_TO_ARRAY", "STRPOS",
    ]

    /// nil if it does not look into its arguments.
    fileprivate static func stepsPerByte(of name: String) -> Int? {
        switch name {
        case "ARRAY_LENGTH", "CARDINALITY", "AS_VALUE", "COALESCE", "IFNULL": nil
        case "INITCAP", "MASK", "REPLACE", "SPLIT", "SPLIT_PART", "STRING_TO_ARRAY", "->", "->>",
            "TRANSLATE":
            32
        case _ where json[name] != nil: 32
        default: time[name] ?? templates[name] == nil ? 8 : 64
        }
    }
}

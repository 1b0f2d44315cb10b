/// Bounds the bytes that expressions make for one row, whether or not they keep them. For one thread.
final class WorkBudget {
    static let mostBytes = 64 << 20
    static var failure: Failure {
        Failure("the expressions make more than \(mostBytes >> 20) MiB for one row")
    }

    private var spent = 0

    func beginRow() { spent = 0 }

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
        case .cast(let type), .convert(_, let type), .typedArithmetic(_, let type):
            type == .string || type == .bytes || type.isNested
        default: false
        }
    }
}

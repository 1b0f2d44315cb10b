/// How a call with OVER was written.
///
/// Its operands are those of the call, then the keys of PARTITION BY and of ORDER BY, and last the offsets of its frame.
/// The call itself is not an operand, so an aggregate with OVER does not make its query a grouped one.
struct WindowCall: Hashable, Sendable {
    let callKind: Expression.Kind
    let argumentCount: Int
    var shape: WindowShape

    var function: WindowFunction? {
        if case .call(let name) = callKind { WindowFunction(rawValue: name) } else { nil }
    }

    /// The operands of a node that has this kind, by their roles.
    func parts(of node: Expression) -> (arguments: [Expression], window: WrittenWindow) {
        let rest = node.operands.dropFirst(argumentCount)
        let keyCount = shape.partitionCount + shape.directions.count
        let window = WrittenWindow(
            shape: shape, keys: Array(rest.prefix(keyCount)),
            offsets: Array(rest.dropFirst(keyCount)), place: node.place)
        return (Array(node.operands.prefix(argumentCount)), window)
    }
}

/// The functions that exist only with OVER.
enum WindowFunction: String, CaseIterable {
    case rowNumber = "ROW_NUMBER"
    case rank = "RANK"
    case denseRank = "DENSE_RANK"
    case percentRank = "PERCENT_RANK"
    case cumulativeShare = "CUME_DIST"
    case tile = "NTILE"
    case lag = "LAG"
    case lead = "LEAD"
    case firstValue = "FIRST_VALUE"
    case lastValue = "LAST_VALUE"
    case nthValue = "NTH_VALUE"

    var arity: ClosedRange<Int> {
        switch self {
        case .rowNumber, .rank, .denseRank, .percentRank, .cumulativeShare: 0...0
        case .tile, .firstValue, .lastValue: 1...1
        case .lag, .lead: 1...3
        case .nthValue: 2...2
        }
    }
}

/// A window without its expressions.
struct WindowShape: Hashable {
    /// The named window that it builds on. The parser replaces it at the end of the query.
    var base: Name?
    /// Whether the name stands without parentheses, and so brings its frame along.
    var isOnlyName = false
    var partitionCount = 0
    var directions: [Statistic.Direction] = []
    var frame: WindowFrame?
}

/// The rows around the current one that a function sees. The default ends with the current row's last peer.
struct WindowFrame: Hashable {
    enum FrameUnit: String {
        case rows = "ROWS"
        case range = "RANGE"
        case groups = "GROUPS"
    }

    enum FrameEdge: Comparable {
        case first, preceding, current, following, last

        var hasOffset: Bool { self == .preceding || self == .following }
    }

    var unit = FrameUnit.range
    var start = FrameEdge.first
    var end = FrameEdge.current
}

/// What follows OVER, or the AS of a named window.
struct WrittenWindow {
    var shape = WindowShape()
    /// Those of PARTITION BY come before those of ORDER BY.
    var keys: [Expression] = []
    var offsets: [Expression] = []
    let place: TextPlace

    func applied(to kind: Expression.Kind, _ arguments: [Expression], at place: TextPlace)
        throws(SQLError) -> Expression
    {
        let call = WindowCall(callKind: kind, argumentCount: arguments.count, shape: shape)
        return try Expression(.over(call), arguments + keys + offsets, at: place)
    }
}

extension Expression {
    var windowCall: WindowCall? { if case .over(let call) = kind { call } else { nil } }

    var hasWindowCall: Bool { first { $0.windowCall != nil } != nil }
}

extension SQLError {
    static func misplacedWindowCall(at place: TextPlace) -> SQLError {
        SQLError(
            "OVER is allowed only in SELECT and ORDER BY, and not within an aggregate or another "
                + "OVER; compute it in a subquery", at: place)
    }
}

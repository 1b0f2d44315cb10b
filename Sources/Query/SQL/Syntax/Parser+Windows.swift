internal import ApusPrimitives

/// OVER, and the WINDOW clause that names windows.
extension Parser {
    /// `WINDOW TUMBLING` and its like have no AS.
    var isAtNamedWindow: Bool { next.keyword == "WINDOW" && peek(2).keyword == "AS" }

    /// Adds the OVER that comes next to a call, if there is one.
    mutating func windowed(_ call: Expression) throws(SQLError) -> Expression {
        guard take("OVER") else {
            guard case .call(let name) = call.kind, WindowFunction(rawValue: name) != nil else {
                return call
            }
            throw .unsupported(
                "\(name) without OVER", at: call.place, "write \(name)(…) OVER (ORDER BY …)")
        }
        var window = WrittenWindow(place: next.place)
        if next.keyword == "(" {
            window = try windowInParentheses()
        } else {
            window.shape.base = try name("a window")
            window.shape.isOnlyName = true
        }
        return try window.applied(to: call.kind, call.operands, at: call.place)
    }

    /// Reads the WINDOW clause, if it comes next.
    mutating func namedWindows() throws(SQLError) -> NamedWindows {
        var named = NamedWindows()
        guard isAtNamedWindow else { return named }
        advance()
        _ = try list { parser throws(SQLError) in
            let name = try parser.name("the name of a window")
            try parser.expect("AS")
            try named.add(parser.windowInParentheses(), as: name)
        }
        return named
    }

    private mutating func windowInParentheses() throws(SQLError) -> WrittenWindow {
        var window = WrittenWindow(place: next.place)
        // These functions take as much stack as a level of an expression.
        depth += 1
        defer { depth -= 1 }
        try expect("(")
        if isAtName, next.keyword != "PARTITION",
            WindowFrame.FrameUnit(rawValue: next.keyword) == nil
        {
            window.shape.base = try name()
        }
        if take("PARTITION") {
            try expect("BY")
            window.keys = try list { parser throws(SQLError) in try parser.termsInParentheses() }
                .flatMap(\.self)
            window.shape.partitionCount = window.keys.count
        }
        if take("ORDER") {
            try expect("BY")
            let orderings = try list { parser throws(SQLError) in
                try parser.ordering(nullsAreLargest: true)
            }
            window.keys += orderings.map(\.expression)
            window.shape.directions = orderings.map {
                Statistic.Direction(
                    isDescending: $0.isDescending, putsNullsFirst: $0.putsNullsFirst)
            }
        }
        window.shape.frame = try frame(offsets: &window.offsets)
        try expect(")")
        return window
    }

    private mutating func frame(offsets: inout [Expression]) throws(SQLError) -> WindowFrame? {
        guard let unit = WindowFrame.FrameUnit(rawValue: next.keyword) else { return nil }
        let place = advance().place
        let hasEnd = take("BETWEEN")
        var frame = WindowFrame(unit: unit, start: try edge(offsets: &offsets))
        if hasEnd {
            try expect("AND")
            frame.end = try edge(offsets: &offsets)
        }
        guard frame.start <= frame.end, frame.start != .last, frame.end != .first else {
            throw SQLError("this frame ends before it starts", at: place)
        }
        if !take("EXCLUDE", "NO", "OTHERS"), next.keyword == "EXCLUDE" {
            throw .unsupported("EXCLUDE in a frame", at: next.place)
        }
        return frame
    }

    private mutating func edge(offsets: inout [Expression]) throws(SQLError)
        -> WindowFrame.FrameEdge
    {
        if take("UNBOUNDED", "PRECEDING") { return .first }
        if take("UNBOUNDED", "FOLLOWING") { return .last }
        if take("CURRENT", "ROW") { return .current }
        offsets.append(try expression(above: .and))
        if take("PRECEDING") { return .preceding }
        if take("FOLLOWING") { return .following }
        throw expected("PRECEDING or FOLLOWING", among: ["PRECEDING", "FOLLOWING"])
    }
}

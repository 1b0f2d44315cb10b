extension Expression {
    /// Whether it is a cast to a timestamp.
    var castsToTimestamp: Bool {
        switch kind {
        case .cast(.timestamp), .coercion(.type(.timestamp)), .coercion(.instant): true
        default: false
        }
    }

    /// Whether some part of it may give a timestamp that is finer than milliseconds.
    var mayMakeFineTime: Bool {
        let maker = first { node in
            if case .convert(_, let type) = node.kind { return type == .timestamp || type.isNested }
            if case .typedCall(Self.atTimeZone, _) = node.kind { return true }
            if [.call(Self.atTimeZone), .arithmetic(.add), .arithmetic(.subtract)].contains(
                node.kind)
            {
                return true
            }
            return node.castsToTimestamp || node.literal.flatMap(Instant.init)?.nanoseconds ?? 0 > 0
        }
        return maker != nil
    }
}

package import ApusWireProtocol

extension ClientError {
    /// The error code of a refusal.
    package var code: ErrorCode? {
        if case .refused(let refusal) = self { ErrorCode(rawValue: refusal.code) } else { nil }
    }

    package var isMissing: Bool { if case .missing = self { true } else { false } }
}

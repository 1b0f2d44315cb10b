internal import ApusJSONText

extension JSONLimits {
    /// For the body of a request.
    static let request = JSONLimits().withUniqueNames

    /// These limits, and no name twice in one object. One of its two values would be dropped without a word.
    var withUniqueNames: JSONLimits {
        var limits = self
        limits.repeatedNames = .refused
        return limits
    }
}

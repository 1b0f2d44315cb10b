internal import ApusPrimitives

/// Why a command line was not understood, in a sentence.
package struct UsageError: Error, Equatable {
    package let reason: String

    package init(reason: String) { self.reason = reason }

    init(_ option: String, _ text: String, expecting what: String) {
        reason = "\(option) \(text): \(what) expected"
    }
}

extension String {
    /// "; did you mean …?" if one of `names` is nearly this word, else nothing.
    package func suggestion(among names: [String]) -> String {
        NearestName.find(self, among: names).map { "; did you mean \($0)?" } ?? ""
    }
}

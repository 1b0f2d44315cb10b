extension String {
    /// Whether at most 30 combining marks follow one another, as in every language (Unicode's UAX 15). Check text of a peer
    /// before hashing or comparing it: Swift sorts such a run each time, in quadratic time.
    public var isStreamSafe: Bool {
        var run = 0
        for scalar in unicodeScalars {
            let isMark =
                scalar.value >= 0x300
                && (scalar.properties.isGraphemeExtend
                    || scalar.properties.canonicalCombiningClass != .notReordered)
            run = isMark ? run + 1 : 0
            if run > 30 { return false }
        }
        return true
    }
}

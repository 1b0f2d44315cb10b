/// What is measured at several sizes, each beside the smallest.
struct Growth {
    static let sizes = [100, 1000, 10_000]

    let what: String
    let unit: String
    var budget: Budget? = .ratioAtMost(1.25)
    /// One for each of `sizes`.
    var values: [Double] = []

    /// - Parameter things: what the sizes count.
    func figures(of things: String) -> [Figure] {
        zip(Self.sizes, values).dropFirst().map { size, value in
            Figure(
                what: "\(size) \(things) beside \(Self.sizes[0]), \(what)", unit: unit, ours: value,
                limit: values[0], budget: budget)
        }
    }
}

internal import ApusPrimitives

/// The error codes of a response, by the name and number of what each is about. Responses need not keep their requests' order.
struct ResultCodes {
    private struct Key: Hashable {
        let name: ExactString
        let number: Int32
    }

    private var codes: [Key: Int16] = [:]
    private let general: Int16

    /// - Parameter general: the code of the whole response, which also stands for results that it lacks.
    init(general: Int16 = 0) { self.general = general }

    /// Of repeated results, a success counts.
    subscript(name: String, number: Int32 = 0) -> Int16 {
        get { codes[Key(name: name.exact, number: number)] ?? general }
        set {
            let key = Key(name: name.exact, number: number)
            if codes[key] != 0 { codes[key] = newValue == 0 ? general : newValue }
        }
    }
}

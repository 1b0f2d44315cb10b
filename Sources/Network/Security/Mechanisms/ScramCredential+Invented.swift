extension ScramCredential {
    private static let base36 = Array("0123456789abcdefghijklmnopqrstuvwxyz".utf8)

    /// A credential that no password fits, the same for the same name and pepper.
    ///
    /// - Parameter sample: a real one, whose iterations and form of salt are imitated. Without it,
    ///   those of Kafka's tools are.
    init(
        inventedFor user: String, _ mechanism: ScramMechanism, pepper: Secret,
        like sample: ScramCredential?
    ) {
        let seed = mechanism.hash.authenticate(Array(user.utf8), key: pepper.exposed)
        func noise(_ count: Int) -> [UInt8] {
            var bytes: [UInt8] = []
            while bytes.count < count {
                bytes += mechanism.hash.authenticate(Array("\(bytes.count)".utf8), key: seed)
            }
            return Array(bytes.prefix(count))
        }
        let salt =
            if let sample, !sample.hasKafkaSalt { noise(sample.salt.count) } else {
                Self.kafkaSalt(from: noise(17))
            }
        self.init(
            salt: salt, storedKey: Secret(mechanism.hash.digest(seed)), serverKey: Secret(seed),
            iterations: sample?.iterations ?? ScramMechanism.iterations.lowerBound)
    }

    private var hasKafkaSalt: Bool {
        (22...26).contains(salt.count) && salt.allSatisfy(Self.base36.contains)
    }

    /// Kafka's tools write a random number of 130 bits in base 36, so their salts vary in length.
    private static func kafkaSalt(from bytes: [UInt8]) -> [UInt8] {
        var number = bytes.map { Int($0) }
        number[0] &= 0b11
        var digits: [UInt8] = []
        while number.contains(where: { $0 != 0 }) {
            var rest = 0
            for index in number.indices {
                (number[index], rest) = (rest << 8 | number[index])
                    .quotientAndRemainder(dividingBy: 36)
            }
            digits.append(base36[rest])
        }
        return digits.reversed()
    }
}

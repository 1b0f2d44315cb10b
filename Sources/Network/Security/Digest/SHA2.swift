/// The hash functions of SCRAM's mechanisms (FIPS 180-4).
public enum SHA2: Sendable, CaseIterable {
    case sha256, sha512

    /// Bytes of a digest.
    public var digestCount: Int { self == .sha256 ? 32 : 64 }
    var blockCount: Int { self == .sha256 ? 64 : 128 }

    public func digest(_ message: [UInt8]) -> [UInt8] { SHA2State(self).digest(message) }

    /// HMAC (RFC 2104).
    public func authenticate(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        let (inner, outer) = states(keyedBy: key)
        return outer.digest(inner.digest(message))
    }

    /// PBKDF2 with one block (RFC 8018), which SCRAM calls Hi.
    public func stretch(_ password: [UInt8], salt: [UInt8], iterations: Int) -> [UInt8] {
        let (inner, outer) = states(keyedBy: password)
        var last = inner.words(authenticate(salt + [0, 0, 0, 1], key: password))
        var result = last
        // Every message from here on is a digest, so it has the same padding and fits one block.
        let padding = inner.words(inner.padding(after: digestCount))
        for _ in 1..<max(iterations, 1) {
            last = outer.taking(inner.taking(last + padding).hash + padding).hash
            for index in result.indices { result[index] ^= last[index] }
        }
        return inner.bytes(result)
    }

    /// The two hashes of HMAC, each after the block that holds the key.
    private func states(keyedBy key: [UInt8]) -> (inner: SHA2State, outer: SHA2State) {
        var key = key.count > blockCount ? digest(key) : key
        key += [UInt8](repeating: 0, count: blockCount - key.count)
        let start = SHA2State(self)
        func state(_ pad: UInt8) -> SHA2State { start.taking(start.words(key.map { $0 ^ pad })) }
        return (state(0x36), state(0x5c))
    }
}

/// A hash after some whole blocks. Both functions keep their words in `UInt64`.
///
/// Generics and `for` are avoided in `taking` on purpose. With them, one SCRAM login takes seconds
/// in a debug build.
private struct SHA2State {
    private typealias Sigma = (UInt64, UInt64, UInt64)

    private let wordBits: UInt64
    private let rounds: [UInt64]
    /// Three rotations.
    private let bigSigmas: (Sigma, Sigma)
    /// Two rotations and a shift.
    private let smallSigmas: (Sigma, Sigma)
    private(set) var hash: [UInt64]
    private var blocksTaken = 0

    init(_ function: SHA2) {
        switch function {
        case .sha256:
            (wordBits, hash, rounds) = (32, SHA2Constants.start256, SHA2Constants.rounds256)
            bigSigmas = ((2, 13, 22), (6, 11, 25))
            smallSigmas = ((7, 18, 3), (17, 19, 10))
        case .sha512:
            (wordBits, hash, rounds) = (64, SHA2Constants.start512, SHA2Constants.rounds512)
            bigSigmas = ((28, 34, 39), (14, 18, 41))
            smallSigmas = ((1, 8, 7), (19, 61, 6))
        }
    }

    private var wordBytes: Int { Int(wordBits / 8) }

    /// The digest of the blocks taken so far, followed by `rest`.
    func digest(_ rest: [UInt8]) -> [UInt8] {
        let all = words(rest + padding(after: rest.count))
        var state = self
        for start in stride(from: 0, to: all.count, by: 16) {
            state = state.taking(Array(all[start..<start + 16]))
        }
        return bytes(state.hash)
    }

    /// A one, zeros, and the number of bits in two words.
    func padding(after count: Int) -> [UInt8] {
        let block = 16 * wordBytes
        let bits = UInt64(blocksTaken * block + count) * 8
        let length = bytes([bits >> wordBits, bits])
        let zeros = (block - (count + 1 + length.count) % block) % block
        return [0x80] + [UInt8](repeating: 0, count: zeros) + length
    }

    func words(_ bytes: [UInt8]) -> [UInt64] {
        stride(from: 0, to: bytes.count, by: wordBytes).map { start in
            bytes[start..<start + wordBytes].reduce(0) { $0 << 8 | UInt64($1) }
        }
    }

    func bytes(_ words: [UInt64]) -> [UInt8] {
        words.flatMap { word in
            (0..<wordBytes).reversed().map { UInt8(truncatingIfNeeded: word >> (8 * $0)) }
        }
    }

    /// The state after one more block of 16 words.
    func taking(_ block: [UInt64]) -> SHA2State {
        let (width, mask, count) = (wordBits, UInt64.max >> (64 - wordBits), rounds.count)
        // These leave bits above the word's width. The mask removes them from each sum.
        func rotated(_ word: UInt64, _ by: UInt64) -> UInt64 {
            word &>> by | word &<< (width &- by)
        }
        func big(_ word: UInt64, _ sigma: Sigma) -> UInt64 {
            rotated(word, sigma.0) ^ rotated(word, sigma.1) ^ rotated(word, sigma.2)
        }
        func small(_ word: UInt64, _ sigma: Sigma) -> UInt64 {
            rotated(word, sigma.0) ^ rotated(word, sigma.1) ^ word &>> sigma.2
        }
        var schedule = block
        schedule.reserveCapacity(count)
        var (a, b, c, d) = (hash[0], hash[1], hash[2], hash[3])
        var (e, f, g, h) = (hash[4], hash[5], hash[6], hash[7])
        var index = 0
        while index < count {
            if index >= 16 {
                let older = schedule[index - 16] &+ small(schedule[index - 15], smallSigmas.0)
                let newer = schedule[index - 7] &+ small(schedule[index - 2], smallSigmas.1)
                schedule.append((older &+ newer) & mask)
            }
            let choice = g ^ e & (f ^ g)
            let majority = a & b ^ a & c ^ b & c
            let first = h &+ big(e, bigSigmas.1) &+ choice &+ rounds[index] &+ schedule[index]
            let second = big(a, bigSigmas.0) &+ majority
            (h, g, f, e) = (g, f, e, (d &+ first) & mask)
            (d, c, b, a) = (c, b, a, (first &+ second) & mask)
            index += 1
        }
        var next = self
        next.hash = zip(hash, [a, b, c, d, e, f, g, h]).map { ($0 &+ $1) & mask }
        next.blocksTaken += 1
        return next
    }
}

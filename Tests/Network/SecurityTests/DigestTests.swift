import ApusPrimitives
import ApusSecurity
import Testing

@Suite("Digests are those that were published") struct DigestTests {
    private func hex(_ bytes: [UInt8]) -> String {
        bytes.map { byte in
            let text = String(byte, radix: 16)
            return text.count == 1 ? "0" + text : text
        }.joined()
    }

    /// FIPS 180-4's examples, and one that fills a block to the brim.
    @Test(
        "of short and of long messages",
        arguments: [
            ("abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
            ("", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
            (
                "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
                "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1"
            ),
        ])
    func sha256(message: String, digest: String) {
        #expect(hex(SHA2.sha256.digest(Array(message.utf8))) == digest)
    }

    @Test("of the wider function")
    func sha512() {
        #expect(
            hex(SHA2.sha512.digest(Array("abc".utf8)))
                == "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a"
                + "2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f")
    }

    /// The expected values are from Python's hashlib.
    @Test(
        "of every length up to two blocks",
        arguments: [
            (SHA2.sha256, "2f2d4000d5f75fc70a1cdd5c05c8a31e"),
            (.sha512, "f1ca8427c888b94d32191414922ccc59"),
        ])
    func padding(hash: SHA2, start: String) {
        let digests = (0..<260).flatMap { hash.digest(Array(repeating: 0x61, count: $0)) }
        #expect(hex(hash.digest(digests)).hasPrefix(start))
    }

    /// The expected values are from Python's hashlib.
    @Test(
        "of a password longer than a block, stretched",
        arguments: [
            (SHA2.sha256, "eb8f7d25f33f913f60be0c3a6d895138"),
            (.sha512, "8cca2cf92583c4927d1b4522401f7d00"),
        ])
    func stretched(hash: SHA2, start: String) {
        let password = [UInt8](repeating: 0x61, count: 240)
        #expect(hex(hash.stretch(password, salt: [1], iterations: 3)).hasPrefix(start))
    }

    /// Test case 2 of RFC 4231.
    @Test("with a key")
    func authentication() {
        let (key, message) = (Array("Jefe".utf8), Array("what do ya want for nothing?".utf8))
        #expect(
            hex(SHA2.sha256.authenticate(message, key: key))
                == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
        #expect(
            hex(SHA2.sha512.authenticate(message, key: key)).hasPrefix(
                "164b7a7bfcf819e2e395fbe73b56e0a3"))
    }

    @Test("text comes back from its 64 digits", arguments: 0..<8)
    func base64(count: Int) {
        let bytes = (0..<count).map { UInt8($0 * 37 & 0xff) }
        #expect(Base64.decode(Base64.encode(bytes)) == bytes)
        #expect(Base64.encode(Array("fooba".utf8)) == "Zm9vYmE=")
        for wrong in ["Zm9", "Zm9v=", "Zm9*", "===="] { #expect(Base64.decode(wrong) == nil) }
    }
}

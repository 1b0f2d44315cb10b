/// Keys, tokens and stores for the fuzzer to damage. Made with `openssl`; they protect nothing.
enum SampleKeys {
    static let user = "alice"
    /// Of the user, the private key and the store.
    static let password = "sample"

    static let jwks = """
        {"keys":[{"kty":"RSA","kid":"r","use":"sig","e":"AQAB","n":"vjMWUfN0A-pyEnNGQiIIvRXaHBBH\
        ObGXH1ydDS84mSlSX2gSNXpY1Lfd0ukgeB661MWZcrw1NPmDZxTGoNst-f5x7zrU5HtHb3PyuBvbA5P5s6uQvxSh\
        lLzzAUneOIyPJ_N3iIyT5OtntGXj6nSK68KqB9QeWJwq9RgWttyjU1S3FcgFKfhZavNPGb4k38aBhfdgmFffjzxa\
        -eQfFzjZQx5ztWQOEwIMIXTSF4jMcp6SSdL_XmZCvbvzwVE4cal9iq6EzNXVQapx2YgGkc3FTt9jE1GHTMn1ubuU\
        xlobevsVMlfd08zD1y2KiuwgVZNbD93dnB6yxfkpnGag-A7bRw"},{"kty":"EC","kid":"e","alg":"ES256"\
        ,"crv":"P-256","x":"8bwjUaDiAB-Min5fR1Sy9vV_P-PQ2PX_q9uEnBRyipk","y":"cRQSk6M7HHQLMkwCiU\
        uJY0tVbSNa9rEddsZ5d9nNNI0"}]}
        """

    /// Both tokens name `user`, and expire 2000 seconds after the start of 1970.
    static let rsaToken = """
        eyJhbGciOiJSUzI1NiIsImtpZCI6InIifQ.eyJzdWIiOiJhbGljZSIsImV4cCI6MjAwMH0.qubmrPXqU1tUp0GK2\
        3-T1fWdeV-P22GhSabgwPHjGRgmm-JKl-c3STBa6Kt0sbZRm_FiDytiHzxl0VNFk5b-UP8t4dRNVeH_OanknKdJ1\
        X6WRrONrtf_CrK81JD_c1H76THKXu0Ixfh6sHdN2DwImSwLCLVNf4OWDWsLL3LogV7tNbCL3K5kaUya9w9AVrk2N\
        8Iqgu4JuDtCrgIvHbZhvLRRxwRs0OflimxeyfOKuzsjDzzxwtw5R3_UZSyavqBs9YCW0ghV_LMeJloCfKEBuUYTv\
        ozqM4mdH9Qkw72eH0brWOmy4Ce8cPImmQSE2PRBEIWnpfvjxkBrDcWVgHxdRw
        """
    static let ecdsaToken = """
        eyJhbGciOiJFUzI1NiIsImtpZCI6ImUifQ.eyJzdWIiOiJhbGljZSIsImV4cCI6MjAwMH0.7jPJsByZyxwKlwGTE\
        EENfBquAo-6Xwioq4LIcQldzq60nJFjIIVqsD2cutjPe79FoW46UQtiJjyAFyQoSkC-Cw
        """

    /// A certificate that is valid until 2120, and its key.
    static let pem = """
        -----BEGIN CERTIFICATE-----
        MIIBBzCBrgIBATAKBggqhkjOPQQDAjAPMQ0wCwYDVQQDDARmdXp6MCAXDTIwMDEw
        MTAwMDAwMFoYDzIxMjAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARmdXp6MFkwEwYH
        KoZIzj0CAQYIKoZIzj0DAQcDQgAE8bwjUaDiAB+Min5fR1Sy9vV/P+PQ2PX/q9uE
        nBRyiplxFBKTozscdAsyTAKJS4ljS1VtI1r2sR12xnl32c00jTAKBggqhkjOPQQD
        AgNIADBFAiEAnTtjdGplpV972JGoh8+dKKFEx1tdjUe7j/EZs0beMhQCIEi22Osf
        Rnaxs0YAKDviF4c+tgmkhIW9nC3WQnVJvosS
        -----END CERTIFICATE-----
        -----BEGIN ENCRYPTED PRIVATE KEY-----
        MIHrMFYGCSqGSIb3DQEFDTBJMCgGCSqGSIb3DQEFDDAbBAizo1Q5TRMc9AIBAjAM
        BggqhkiG9w0CCQUAMB0GCWCGSAFlAwQBKgQQVIxzuAMI/CjmBK9x8f8XcwSBkL7w
        /mUptbQbfglhRTaFuui+ynqP75A+CZVo0YLScIAAPQYD3RDXp9L+1izGuJgTKQR5
        /NBgTDw02aorBlqTZt9kRbSIcANLY5IgMj0bqstK0eNQMR0+52awtqtD48zzq7N1
        OmV2sKZ5Z+lLQ5AgW5A3TKaY6GwYEn2oUQoehLXtaB5vLLAAs9mOY3RvditdZg==
        -----END ENCRYPTED PRIVATE KEY-----
        """

    /// The same as a PKCS#12 store, in Base64.
    static let pkcs12 = """
        MIIDmQIBAzCCA1AGCSqGSIb3DQEHAaCCA0EEggM9MIIDOTCCAfEGCSqGSIb3DQEHBqCCAeIwggHeAgEAMIIB1wYJ\
        KoZIhvcNAQcBMFYGCSqGSIb3DQEFDTBJMCgGCSqGSIb3DQEFDDAbBAiFvUhN5KqLiAIBAjAMBggqhkiG9w0CCQUA\
        MB0GCWCGSAFlAwQBKgQQhvhZRoX17Welulf6FK01aoCCAXDexdilZySygkwt8V7HB1WbkFsllWB+kKKu2WiGP0f8\
        HLrJK3K2pwZtuv4cpyYlPYQVy/olLQZZOX44tTmX5FL4y3BdqFU9Xepou4LVp8QjjbLmWZWDcuvMlOJvedFo/MZ4\
        cuDYueE23r0+pC3ABJ0gNbE9P5caqtAQAVqJS3XVH6Uh5vBuJ0qadVsv9LwpNIKEl610GakdJZdwSPxD3gNFIx+2\
        jZqREh7jR/I0Nq71omLcSykQagTiqtEDtPg7l7h3S4PB9z8avSjqlwy8RnGesGFq4uZUqvFM1rZO4zLLMVAqWNNO\
        Jue2Z4XpNM2BNj9Agn9MYvI9CJiFzbFzWYbN/vleTBWUQR50KcQj0+4fDtreS9bhbTjCVK+4VBLkt41Xdm1Sb8O7\
        B7eZLmC5a0esbXh4mw+8yH5ElY1q07RbjyMLvLhFkqOh1//lrUK6+JFFfHFKVW8KwdIGZQ/vpmTjV+ODui2wrtFZ\
        0vIPGk/YpzCCAUAGCSqGSIb3DQEHAaCCATEEggEtMIIBKTCCASUGCyqGSIb3DQEMCgECoIHuMIHrMFYGCSqGSIb3\
        DQEFDTBJMCgGCSqGSIb3DQEFDDAbBAjIY7Xw9S8zdwIBAjAMBggqhkiG9w0CCQUAMB0GCWCGSAFlAwQBKgQQcueK\
        9bTDiWhCeqNpegzE7QSBkIE1IwhxkomSVT5C/c/jhSbr+akylLte0n23Tz0Gbx14Pr4yWQuwp43IOuCNWDAGZXBZ\
        WGp+/ZaTsYeuP/1ar1Alyvd1QoA340UqLGoIuCrHZ9ZC8W/GmHbRzEIWM/MN3K/WEjATye3nNflCQTqYsoxIpkZ2\
        BQWD0nATBYCdlEB1uVQ0eF1Ln2KJq4L7n1/j+jElMCMGCSqGSIb3DQEJFTEWBBTyD87Fs0vO2QJ6IHI0LEB+ee/x\
        nTBAMDEwDQYJYIZIAWUDBAIBBQAEIJkTxfX8/QzFXzs9UmAP2iencAycdYuZaANMMwH76EM0BAjlr/oAxIQjYgIB\
        Ag==
        """
}

"""Proxies of HTTP, HTTPS and SOCKS 5, and an OIDC issuer. A proxy leads to the test's cluster, whatever host is asked for."""

import asyncio
import base64
import json
import os
import ssl

PORT = {name: int(os.environ[name]) for name in ["API", "PLAIN", "PROXY", "TLS_PROXY", "SOCKS", "ISSUER"]}
USER, PASSWORD = b"me", b"p@ss"


async def copy(reader, writer):
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    finally:
        writer.close()


async def lead(reader, writer, port, first=b""):
    from_cluster, to_cluster = await asyncio.open_connection("127.0.0.1", PORT[port])
    to_cluster.write(first)
    await asyncio.gather(copy(reader, to_cluster), copy(from_cluster, writer), return_exceptions=True)


def respond(writer, status, content):
    body = json.dumps(content)
    head = f"HTTP/1.1 {status}\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    writer.write(f"{head}\r\n\r\n{body}".encode())
    writer.close()


async def proxy(reader, writer):
    head = await reader.readuntil(b"\r\n\r\n")
    if base64.b64encode(USER + b":" + PASSWORD) not in head:
        respond(writer, "407 Proxy Authentication Required", {})
    elif head.startswith(b"CONNECT "):
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await lead(reader, writer, "API")
    else:
        await lead(reader, writer, "PLAIN", head)


async def socks(reader, writer):
    async def field():
        return await reader.readexactly((await reader.readexactly(1))[0])

    await reader.readexactly(1)
    await field()
    writer.write(b"\5\2")
    await reader.readexactly(1)
    if (await field(), await field()) != (USER, PASSWORD):
        return writer.close()
    writer.write(b"\1\0")
    is_name = (await reader.readexactly(4))[3] == 3
    await (field() if is_name else reader.readexactly(4))
    await reader.readexactly(2)
    writer.write(b"\5\0\0\1" + bytes(6))
    await lead(reader, writer, "API")


async def issuer(reader, writer):
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    if head.startswith(b"get "):
        return respond(writer, "200 OK", {"token_endpoint": f"https://127.0.0.1:{PORT['ISSUER']}/token"})
    form = (await reader.readexactly(int(head.split(b"content-length: ")[1].split()[0]))).split(b"&")
    if b"client_id=app" not in form or b"refresh_token=again" not in form:
        return respond(writer, "401 Unauthorized", {"error": "invalid_client"})
    with open("id-token") as token:
        respond(writer, "200 OK", {"access_token": "other", "token_type": "Bearer", "id_token": token.read()})


async def main():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server.crt", "server.key")
    fronts = [(proxy, "PROXY", None), (proxy, "TLS_PROXY", tls), (socks, "SOCKS", None), (issuer, "ISSUER", tls)]
    servers = [await asyncio.start_server(serve, "127.0.0.1", PORT[port], ssl=own) for serve, port, own in fronts]
    await asyncio.gather(*(server.serve_forever() for server in servers))


asyncio.run(main())

# The image fixes the numerics class of the CPU backend: the compiler and oneDNN decide the last bits
# of a gradient. Workers that run the same image digest on like processors give the same bits.
#
#   docker build -f deploy/Dockerfile -t ringleader .
#   docker build -f deploy/Dockerfile -t ringleader --build-arg PACKAGES='numpy==2.4.6 torch==2.16.0' .
#   docker build -f deploy/Dockerfile -t ringleader --build-arg CUBLASLT=yes .
ARG GO=docker.io/library/golang:1.27-bookworm
ARG DEBIAN=docker.io/library/debian:bookworm-slim
ARG MICROMAMBA=docker.io/mambaorg/micromamba:2.9.0

FROM ${MICROMAMBA} AS micromamba

FROM ${GO} AS build
RUN apt-get update && apt-get install -y --no-install-recommends g++ git libdnnl-dev make python3-pip
# Debian's own compiler is too old to link DuckDB.
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY scripts/toolchain/install-gcc.sh /usr/local/bin/
RUN install-gcc.sh
WORKDIR /src
COPY . .
ARG VERSION=dev
# With the CUDA kernels. pip downloads nvcc; the binary needs no driver until it opens a GPU.
RUN make cuda VERSION=${VERSION}

FROM ${DEBIAN}
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates git libdnnl2 python3 python3-venv tzdata && \
    rm -rf /var/lib/apt/lists/* && \
    install -d -m 0700 -o 65532 -g 65532 /data && install -d -m 0755 -o 65532 -g 65532 /workspace
# uv builds the environments of jobs. With SSL_CERT_FILE it trusts the image's certificates, not its own list.
ENV PATH=/opt/python/bin:$PATH SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
# GKE mounts the driver of a GPU there, and tells the loader nothing.
ENV PATH=$PATH:/usr/local/nvidia/bin LD_LIBRARY_PATH=/usr/local/nvidia/lib64
# From 2.14 on, PyTorch compiles some ordinary CUDA operators with Triton, which needs a C compiler.
ENV TORCH_DISABLE_NATIVE_JIT=1
COPY deploy/uv-requirements.txt /opt/
RUN python3 -m venv /opt/python && pip install --no-cache-dir --only-binary :all: --require-hashes -r /opt/uv-requirements.txt
# cuBLASLt, for built-in models on GPUs. A PyTorch in PACKAGES may replace it by its own version.
ARG CUBLASLT=no
COPY deploy/cublaslt-requirements.txt /opt/
RUN case "${CUBLASLT}" in \
      yes) pip install --no-cache-dir --no-deps --only-binary :all: --require-hashes -r /opt/cublaslt-requirements.txt ;; \
      no) ;; \
      *) echo "CUBLASLT=${CUBLASLT}: want yes or no" >&2; exit 1 ;; \
    esac
# The packages for programs that bring no environment.
ARG PACKAGES=numpy==2.4.6
RUN uv pip install --no-cache --compile-bytecode --python /opt/python ${PACKAGES}
COPY --from=build /src/bin/ringleader-cuda /usr/local/bin/ringleader
USER 65532:65532
WORKDIR /workspace
ENTRYPOINT ["ringleader"]

FROM base:1
ARG GIT
ADD $GIT/app.git#main /all
ADD $GIT/app.git#main:docs /docs
# not buildah: it cannot clone
